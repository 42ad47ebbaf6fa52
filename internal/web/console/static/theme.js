// Applies the stored theme before the first paint, and lets the button in the navigation switch it.
"use strict";

{
  const root = document.documentElement;
  const stored = localStorage.getItem("theme");
  if (stored) root.dataset.theme = stored;

  document.addEventListener("click", (event) => {
    if (!(event.target instanceof Element) || event.target.id !== "theme") return;
    const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
    const theme = (root.dataset.theme ?? system) === "dark" ? "light" : "dark";
    root.dataset.theme = theme;
    // Switching back to the system's theme follows the system again.
    if (theme === system) localStorage.removeItem("theme");
    else localStorage.setItem("theme", theme);
  });
}
