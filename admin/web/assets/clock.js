// Compares the appliance's clock with the browser's on the System page, and puts the browser's time into the form that sets it.
"use strict";

(() => {
  function compare() {
    const shown = document.querySelector("#clock [data-clock]"), place = document.getElementById("clock-difference");
    if (!shown) return;
    const minutes = Math.trunc((Date.now() - Number(shown.dataset.clock)) / 60000);
    const browser = new Date().toISOString().slice(0, 16).replace("T", " ");
    place.className = minutes ? "why" : "dim";
    place.textContent = minutes ? `This browser's clock shows ${browser} UTC, so one of the two is wrong.` : "This browser's clock agrees.";
  }

  function watch() {
    const clock = document.getElementById("clock");
    if (!clock) return;
    compare();
    new MutationObserver(compare).observe(clock, { childList: true, subtree: true });
  }

  watch();
  document.addEventListener("weir:page", watch);
  document.addEventListener("submit", ({ target: form }) => {
    if (form.id === "browser-time") form.elements.time.value = new Date().toISOString();
  }, true);
})();
