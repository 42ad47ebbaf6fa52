// What the pages need besides htmx: the dialog, the controls of search and live tail, the details of records, and keyboard shortcuts.
"use strict";

/**
 * The part of htmx's request context that is used here.
 * @typedef {{sourceElement: Element, target: Element, text: string, request: {method: string}, response: {status: number, headers: Headers}}} RequestContext
 */

{
  /** The live tail keeps this many rows, so that a page can stay open. */
  const maxTailRows = 500;
  const dialog = /** @type {HTMLDialogElement} */ (document.getElementById("dialog"));
  const stale = /** @type {HTMLElement} */ (document.getElementById("stale"));
  let isPaused = false;

  /** @type {(name: string, listener: (ctx: RequestContext, event: Event) => void) => void} */
  const onHtmx = (name, listener) => document.addEventListener(name, (event) => listener(/** @type {CustomEvent} */ (event).detail.ctx, event));

  /** @type {(reason: string, source?: Element) => void} */
  const showFailure = (reason, source) => {
    stale.textContent = `This page may be out of date: ${reason}`;
    stale.hidden = false;
    source?.removeAttribute("data-searching");
  };

  onHtmx("htmx:before:request", (ctx, event) => {
    if (ctx.sourceElement.hasAttribute("data-background") && (document.hidden || isPaused || dialog.open)) event.preventDefault();
  });

  // A failed update must not replace what the page shows. The errors of forms arrive as HTML for the dialog.
  onHtmx("htmx:after:request", (ctx, event) => {
    const type = ctx.response.headers.get("Content-Type") ?? "";
    stale.hidden = true;
    if (ctx.response.status < 400 || (ctx.target === dialog && type.startsWith("text/html"))) return;
    event.preventDefault();
    showFailure(type.startsWith("application/json") ? JSON.parse(ctx.text).message : `HTTP status ${ctx.response.status}`, ctx.sourceElement);
  });

  onHtmx("htmx:error", (ctx) => showFailure("the console does not respond.", ctx?.sourceElement));

  onHtmx("htmx:finally:request", (ctx) => {
    if (ctx.sourceElement.id !== "tail") return;
    for (const row of [...document.querySelectorAll("#records > tr")].slice(maxTailRows)) row.remove();
  });

  /** @type {(button: Element) => Element | null} */
  const detailsOf = (button) => {
    const next = button.closest("tr")?.nextElementSibling;
    return next?.matches(".expanded") ? next : null;
  };

  // The button that loads a record's details also closes them.
  onHtmx("htmx:before:request", (ctx, event) => {
    const details = ctx.sourceElement.matches(".expand") && detailsOf(ctx.sourceElement);
    if (!details) return;
    event.preventDefault();
    details.remove();
  });

  /** Splitting at this pattern puts strings and literals at the odd indexes. A name includes its colon. */
  const jsonToken = /("(?:[^"\\]|\\.)*"?:?|-?\d[\d.eE+-]*|true|false|null)/;

  const decorateRecords = () => {
    for (const button of document.querySelectorAll(".expand")) button.setAttribute("aria-expanded", String(detailsOf(button) !== null));
    for (const block of document.querySelectorAll("pre[data-json]")) {
      const parts = document.createDocumentFragment();
      (block.textContent ?? "").split(jsonToken).forEach((textContent, i) => {
        const className = textContent.endsWith(":") ? "json-name" : textContent.startsWith('"') ? "json-string" : "json-literal";
        parts.append(i % 2 ? Object.assign(document.createElement("span"), { className, textContent }) : textContent);
      });
      block.removeAttribute("data-json");
      block.replaceChildren(parts);
    }
  };
  decorateRecords();
  for (const rows of document.querySelectorAll("#records")) new MutationObserver(decorateRecords).observe(rows, { childList: true });

  new MutationObserver(() => {
    if (!dialog.firstElementChild) return;
    if (!dialog.open) dialog.showModal();
    /** @type {HTMLElement | null} */ (dialog.querySelector("input:not([type=hidden]), [data-back]"))?.focus();
  }).observe(dialog, { childList: true });
  dialog.addEventListener("close", () => dialog.open || dialog.replaceChildren());

  /** @param {Element} button */
  const togglePause = (button) => {
    isPaused = !isPaused;
    document.getElementById("tail")?.dispatchEvent(new CustomEvent("htmx:abort"));
    button.textContent = isPaused ? "Resume" : "Pause";
    const state = document.getElementById("tail-state");
    state?.classList.toggle("good", !isPaused);
    state?.replaceChildren(isPaused ? "Paused" : "Live");
  };

  document.addEventListener("click", (event) => {
    const target = /** @type {Element} */ (event.target);
    if (target.matches("[data-back]") && (dialog.open || history.length > 1)) {
      event.preventDefault();
      if (dialog.open) dialog.close();
      else history.back();
    } else if (target.matches("[data-stop]")) {
      target.closest("tr")?.removeAttribute("data-searching");
      target.closest("tr")?.dispatchEvent(new CustomEvent("htmx:abort"));
    } else if (target.id === "pause") {
      togglePause(target);
    } else if (!target.closest("a, button") && getSelection()?.isCollapsed) {
      target.closest("tr.record")?.querySelector("button")?.click();
    }
  });

  document.addEventListener("keydown", (event) => {
    const search = document.querySelector("input[type=search]");
    if (event.key !== "/" || /** @type {Element} */ (event.target).matches("input, textarea, select") || !(search instanceof HTMLInputElement)) return;
    event.preventDefault();
    search.focus();
    search.select();
  });

  // A select with data-reveals shows the named field only for the options that the field has a placeholder for.
  for (const select of document.querySelectorAll("select")) {
    const field = select.form?.elements.namedItem(select.dataset.reveals ?? "");
    if (!(field instanceof HTMLInputElement)) continue;
    const reveal = () => {
      field.placeholder = field.getAttribute(`data-for-${select.value}`) ?? "";
      field.disabled = !field.placeholder;
      field.closest("label")?.toggleAttribute("hidden", field.disabled);
    };
    select.addEventListener("change", reveal);
    reveal();
  }

  // The message about a completed change should not come back with a reload or a copied link.
  const url = new URL(location.href);
  if (url.searchParams.has("done")) {
    url.searchParams.delete("done");
    history.replaceState(history.state, "", url);
  }
}
