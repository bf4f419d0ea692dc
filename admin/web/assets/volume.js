// Completes the forms of volumes, and carries a generated CHAP secret from the form to the volume's page. The daemon returns the secret
// only once, so it is kept in the storage of this tab, and shown only during the same login.
"use strict";

(() => {
  const keyOf = (volume, revision) => `chap/${volume}/${revision}`;
  const session = document.querySelector('meta[name="csrf"]')?.content ?? "";

  // The name has the time in the daemon's zone, like all times on the pages.
  function nameSnapshot(form) {
    const offset = Number(document.getElementById("zone").dataset.offset);
    const name = "manual-" + new Date(Date.now() + offset * 1000).toISOString().slice(0, 19).replace("T", "-").replaceAll(":", "");
    form.elements.name.value = name;
    form.dataset.done = `The snapshot ${name} is created. It is kept until you delete it.`;
  }

  document.addEventListener("submit", ({ target: form }) => {
    if (form.id === "snapshot" && form.dataset.running === undefined) nameSnapshot(form);
    if (form.id === "new-volume") form.elements.new_group.checked = form.elements.group.value === "";
  }, true);

  // A confirmation applies only to the disk that was chosen when it was given.
  document.addEventListener("change", ({ target }) => {
    const erase = document.getElementById("erase");
    if (target.id === "standby" && erase) erase.checked = false;
  });

  document.addEventListener("weir:answer", ({ detail: volume }) => {
    if (volume.chap_secret) sessionStorage.setItem(keyOf(volume.id, 1), volume.chap_secret);
  });

  function showSecret() {
    const box = document.getElementById("secret-known");
    const secret = box && sessionStorage.getItem(keyOf(box.dataset.volume, box.dataset.revision));
    if (!secret) return;
    box.hidden = false;
    document.getElementById("secret-unknown").hidden = true;
    document.getElementById("chap-secret").textContent = secret;
    for (const recipe of document.querySelectorAll('[data-save-secret*="SECRET"]')) {
      recipe.querySelector("pre").prepend(recipe.dataset.saveSecret.replace("SECRET", secret) + "\n");
    }
  }

  if (sessionStorage.getItem("session") !== session) sessionStorage.clear();
  sessionStorage.setItem("session", session);
  document.addEventListener("weir:page", showSecret);
  showSecret();
})();
