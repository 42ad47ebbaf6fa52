// What the pages need besides htmx: the dialog, the controls of search and live tail, the details and columns of records,
// copying, and keyboard shortcuts.
"use strict";

/**
 * The part of htmx's request context that is used here.
 * @typedef {{sourceElement: Element, target: Element, text: string, request: {method: string}, response: {status: number, headers: Headers}}} RequestContext
 */

{
  /** The live tail keeps this many rows, so that a page can stay open. It is more than one poll adds. */
  const maxTailRows = 1000;
  const dialog = /** @type {HTMLDialogElement} */ (document.getElementById("dialog"));
  const stale = /** @type {HTMLElement} */ (document.getElementById("stale"));
  const [navigationTiming] = /** @type {PerformanceNavigationTiming[]} */ (performance.getEntriesByType("navigation"));
  const isLoadedByBack = navigationTiming?.type === "back_forward";
  let isPaused = new URL(location.href).searchParams.has("paused");

  // Back loads the live tail anew, at the topic's end. The entry in the browser's history knows where the tail had stopped.
  const stoppedTail = isLoadedByBack && document.getElementById("tail") ? history.state?.tail : undefined;
  if (stoppedTail) location.replace(stoppedTail);

  const rememberTail = () => {
    const poll = document.getElementById("tail")?.getAttribute("hx-get");
    if (!poll || stoppedTail) return;
    const query = new URL(poll, location.href).searchParams;
    query.set("position", query.get("position") ?? "");
    if (isPaused) query.set("paused", "yes");
    else query.delete("paused");
    const tail = `?${query}`;
    if (tail !== history.state?.tail) history.replaceState({ ...history.state, tail }, "");
  };

  /** @type {(name: string, listener: (ctx: RequestContext, event: Event) => void) => void} */
  const onHtmx = (name, listener) => document.addEventListener(name, (event) => listener(/** @type {CustomEvent} */ (event).detail.ctx, event));

  /** @type {(reason: string, source?: Element) => void} */
  const showFailure = (reason, source) => {
    stale.textContent = `This page may be out of date: ${reason}`;
    stale.hidden = false;
    source?.removeAttribute("data-searching");
  };

  onHtmx("htmx:before:request", (ctx, event) => {
    if (ctx.sourceElement.hasAttribute("data-background") && (document.hidden || dialog.open)) event.preventDefault();
    if (ctx.sourceElement.id === "tail" && isPaused) event.preventDefault();
  });

  // A failed update must not replace what the page shows. The errors of forms arrive as HTML for the dialog.
  onHtmx("htmx:after:request", (ctx, event) => {
    const type = ctx.response.headers.get("Content-Type") ?? "";
    stale.hidden = true;
    if (ctx.response.status < 400 || (ctx.target === dialog && type.startsWith("text/html"))) return;
    event.preventDefault();
    showFailure(type.startsWith("application/json") ? JSON.parse(ctx.text).message : `HTTP status ${ctx.response.status}`, ctx.sourceElement);
  });

  // A poll replaces the button that pauses it, which would lose a click that has begun. The next poll gets the same records.
  onHtmx("htmx:after:request", (ctx, event) => {
    if (ctx.sourceElement.id === "tail" && document.querySelector("#pause:active")) event.preventDefault();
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

  const showTailState = () => {
    document.getElementById("pause")?.replaceChildren(isPaused ? "Resume" : "Pause");
    document.getElementById("paused")?.toggleAttribute("hidden", !isPaused);
    const state = document.getElementById("tail-state");
    state?.classList.toggle("good", !isPaused);
    state?.replaceChildren(isPaused ? "Paused" : "Live");
    rememberTail();
  };

  /** @param {boolean} pauses */
  const pauseTail = (pauses) => {
    isPaused = pauses;
    document.getElementById("tail")?.dispatchEvent(new CustomEvent("htmx:abort"));
    showTailState();
  };

  // The button that loads a record's details also closes them. Opening them pauses a live tail, which would push them out of sight.
  onHtmx("htmx:before:request", (ctx, event) => {
    if (!ctx.sourceElement.matches(".expand")) return;
    const details = detailsOf(ctx.sourceElement);
    if (details) {
      event.preventDefault();
      details.remove();
    } else {
      pauseTail(true);
    }
  });

  /** It matches strings and literals. A name includes its colon. */
  const jsonToken = /"(?:[^"\\]|\\.)*"?:?|-?\d[\d.eE+-]*|true|false|null/g;

  /** @type {(token: string) => string} */
  const classOfToken = (token) => (token.endsWith(":") ? "json-name" : token.startsWith('"') ? "json-string" : "json-literal");

  /**
   * Colours the text between the marked matches, which can begin or end inside a token.
   * @param {Element} block
   */
  const colourJSON = (block) => {
    const tokens = [...(block.textContent ?? "").matchAll(jsonToken)];
    let start = 0;
    for (const node of [...block.childNodes]) {
      const text = node.textContent ?? "";
      const parts = document.createDocumentFragment();
      let done = 0;
      for (const token of node instanceof Text ? tokens : []) {
        const from = Math.max(token.index - start, 0);
        const to = Math.min(token.index + token[0].length - start, text.length);
        if (from >= to) continue;
        parts.append(text.slice(done, from), Object.assign(document.createElement("span"), { className: classOfToken(token[0]), textContent: text.slice(from, to) }));
        done = to;
      }
      parts.append(text.slice(done));
      if (node instanceof Text) node.replaceWith(parts);
      start += text.length;
    }
  };

  /** @param {Element} block */
  const scrollToMatch = (block) => {
    const match = block.querySelector("mark")?.getBoundingClientRect();
    const box = block.getBoundingClientRect();
    if (match && match.bottom > box.bottom) block.scrollTop = match.top - box.top - box.height / 2;
  };

  /** The form offers as many fields as the server does for one page. */
  const maxOffers = 200;
  const offers = document.getElementById("offers");
  const fieldFinder = /** @type {HTMLInputElement | null} */ (document.getElementById("find-field"));

  const filterOffers = () => {
    const wanted = fieldFinder?.value.trim().toLowerCase() ?? "";
    for (const offer of offers?.children ?? []) offer.toggleAttribute("hidden", !offer.textContent?.toLowerCase().includes(wanted));
  };
  fieldFinder?.addEventListener("input", filterOffers);

  /** @param {HTMLTemplateElement} more The fields of the rows that have just arrived. */
  const addOffers = (more) => {
    const known = new Set([...(offers?.querySelectorAll("input") ?? [])].map((input) => input.value));
    const added = [...more.content.children].filter((offer) => !known.has(offer.querySelector("input")?.value ?? ""));
    offers?.append(...added.slice(0, Math.max(maxOffers - known.size, 0)));
    more.remove();
    filterOffers();
  };

  const decorateRecords = () => {
    for (const more of document.querySelectorAll("template")) if (more.matches(".offers")) addOffers(more);
    for (const button of document.querySelectorAll(".expand")) button.setAttribute("aria-expanded", String(detailsOf(button) !== null));
    for (const block of document.querySelectorAll("pre[data-payload]")) {
      if (block.hasAttribute("data-json")) colourJSON(block);
      block.removeAttribute("data-payload");
      scrollToMatch(block);
    }
    showTailState();
  };
  decorateRecords();
  for (const rows of document.querySelectorAll("#records")) new MutationObserver(decorateRecords).observe(rows, { childList: true });

  const columns = /** @type {HTMLDetailsElement | null} */ (document.getElementById("columns"));

  /** @param {Element} problems */
  const markInvalidFields = (problems) => {
    const names = [...problems.children].map((problem) => problem.getAttribute("data-field"));
    const fields = /** @type {NodeListOf<HTMLInputElement>} */ (document.querySelectorAll("#query [name]:not([type=checkbox])"));
    for (const field of fields) {
      field.ariaInvalid = names.includes(field.name) ? "true" : null;
      if (field.ariaInvalid) field.setAttribute("aria-describedby", problems.id);
      else field.removeAttribute("aria-describedby");
    }
    if (columns) columns.open = names.includes("column");
    [...fields].find((field) => field.ariaInvalid)?.focus();
  };
  for (const problems of document.querySelectorAll("#problems")) new MutationObserver(() => markInvalidFields(problems)).observe(problems, { childList: true });

  /**
   * Browsers have navigator.clipboard only for HTTPS and localhost. The older command works everywhere, but Safari runs it only
   * while something is selected.
   * @type {(text: string, button: Element) => boolean}
   */
  const copyByCommand = (text, button) => {
    const fill = (/** @type {ClipboardEvent} */ event) => {
      event.clipboardData?.setData("text/plain", text);
      event.preventDefault();
    };
    document.addEventListener("copy", fill);
    getSelection()?.selectAllChildren(button);
    const isCopied = document.execCommand("copy");
    getSelection()?.removeAllRanges();
    document.removeEventListener("copy", fill);
    return isCopied;
  };

  /** @param {Element} button */
  const copy = async (button) => {
    const text = JSON.parse(button.getAttribute("data-copy") ?? "");
    const isWritten = navigator.clipboard && (await navigator.clipboard.writeText(text).then(() => true, () => false));
    const isCopied = isWritten || copyByCommand(text, button);
    button.firstElementChild?.replaceChildren(isCopied ? "Copied" : "The browser does not allow copying");
    setTimeout(() => button.firstElementChild?.replaceChildren("Copy"), 3000);
  };

  new MutationObserver(() => {
    if (!dialog.firstElementChild) return;
    if (!dialog.open) dialog.showModal();
    /** @type {HTMLElement | null} */ (dialog.querySelector("input:not([type=hidden]), [data-back]"))?.focus();
  }).observe(dialog, { childList: true });
  dialog.addEventListener("close", () => dialog.open || dialog.replaceChildren());

  /** These close at Escape, and at a click elsewhere. */
  const menus = /** @type {NodeListOf<HTMLDetailsElement>} */ (document.querySelectorAll("#columns, #cluster-switch"));

  document.addEventListener("click", (event) => {
    const target = /** @type {Element} */ (event.target);
    const copyButton = target.closest("[data-copy]");
    for (const menu of menus) if (!menu.contains(target)) menu.open = false;
    if (copyButton) {
      copy(copyButton);
    } else if (event.detail > 1 && target.closest("form[method=post] button")) {
      event.preventDefault(); // The second click of a double click may even hit the question that the first has opened.
    } else if (target.matches("[data-back]") && (dialog.open || history.length > 1)) {
      event.preventDefault();
      if (dialog.open) dialog.close();
      else history.back();
    } else if (target.matches("[data-stop]")) {
      target.closest("tr")?.removeAttribute("data-searching");
      target.closest("tr")?.dispatchEvent(new CustomEvent("htmx:abort"));
    } else if (target.matches("#pause, #resume")) {
      pauseTail(!isPaused);
    } else if (!target.closest("a, button") && getSelection()?.isCollapsed) {
      target.closest("tr.record")?.querySelector("button")?.click();
    }
  });

  for (const menu of menus) {
    menu.addEventListener("keydown", (event) => {
      if (event.key !== "Escape") return;
      menu.open = false;
      menu.querySelector("summary")?.focus();
    });
  }

  document.addEventListener("keydown", (event) => {
    const search = document.querySelector("input[type=search]");
    if (event.key !== "/" || /** @type {Element} */ (event.target).matches("input, textarea, select") || !(search instanceof HTMLInputElement)) return;
    event.preventDefault();
    search.focus();
    search.select();
  });

  // A select with data-reveals shows the named field only for the options that the field has a placeholder for. With
  // data-submits, the other options need no more input, and apply at once.
  for (const select of document.querySelectorAll("select")) {
    const field = select.form?.elements.namedItem(select.dataset.reveals ?? "");
    if (!(field instanceof HTMLInputElement)) continue;
    const reveal = () => {
      field.placeholder = field.getAttribute(`data-for-${select.value}`) ?? "";
      field.disabled = !field.placeholder;
      field.closest("label")?.toggleAttribute("hidden", field.disabled);
    };
    select.form?.addEventListener("reset", () => setTimeout(reveal)); // The event comes before the reset.
    select.addEventListener("change", () => {
      reveal();
      if (field.disabled && "submits" in select.dataset) select.form?.requestSubmit();
    });
    reveal();
  }

  // The links that export records belong to the records that are shown, so a checkbox that selects others applies at once.
  for (const box of document.querySelectorAll("input")) {
    if ("submits" in box.dataset) box.addEventListener("change", () => box.form?.requestSubmit());
  }

  // A preview is applied as it is, so it must go as soon as its form says something else.
  const noPreview = document.getElementById("no-preview");
  document.querySelector("form[data-previews]")?.addEventListener("input", () => {
    if (noPreview instanceof HTMLTemplateElement) document.getElementById("preview")?.replaceChildren(noPreview.content.cloneNode(true));
  });

  // After Back, the browser refills the form with the query that led away from this page, although the records are those of the URL.
  addEventListener("pageshow", (event) => {
    const query = document.getElementById("query");
    if (query instanceof HTMLFormElement && (event.persisted || isLoadedByBack)) query.reset();
  });

  // Neither the message about a completed change nor an old position of the live tail should come back with a reload or a copied link.
  const url = new URL(location.href);
  const passing = ["done", ...(document.getElementById("tail") ? ["topic-id", "position", "paused"] : [])].filter((name) => url.searchParams.has(name));
  for (const name of passing) url.searchParams.delete(name);
  if (passing.length > 0 && !stoppedTail) history.replaceState(history.state, "", url);
}
