// Completes the forms of volumes, and carries a generated CHAP secret from the form to the volume's page. The daemon returns the secret
// only once, so it is kept in the storage of this tab, and shown only during the same login.
"use strict";

(() => {
  const keyOf = (volume, revision) => `chap/${volume}/${revision}`;
  const session = document.querySelector('meta[name="csrf"]')?.content ?? "";

  // The name has the time in the daemon's zone, like all times on the pages.
  function nameSnapshot(form) {
    const offset = Number(document.getElementById("zone").dataset.offset);
    form.elements.name.value = "manual-" + new Date(Date.now() + offset * 1000).toISOString().slice(0, 19).replace("T", "-").replaceAll(":", "");
  }

  // A new group gets the volume's name. An empty group of that name, such as that of a deleted volume, serves as well.
  function chooseGroup(form) {
    const choice = document.getElementById("group");
    const unused = [...choice.querySelectorAll("[data-empty]")].find((option) => option.value === form.elements.name.value);
    const group = choice.value || unused?.value || "";
    form.querySelector("[name=group]").value = group;
    form.elements.new_group.checked = group === "";
  }

  let pendingSecret = null; // it has been sent, but the daemon has not confirmed it

  // generateSecret changes only the secret of the first CHAP user. It has 80 random bits in 16 characters, the most that Windows accepts.
  function generateSecret(form) {
    const rules = JSON.parse(form.dataset.rules);
    const secret = Array.from(crypto.getRandomValues(new Uint8Array(16)), (n) => "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"[n % 32]).join("");
    rules.users[0].secret = secret;
    rules.keep_sessions = form.elements.keep_sessions.checked;
    form.elements.rules.value = JSON.stringify(rules);
    pendingSecret = { volume: form.dataset.volume, secret };
  }

  // The field with the path always says which disk is used.
  document.addEventListener("input", ({ target }) => {
    if (target.name === "listed") document.getElementById("source").value = target.value;
    if (target.id === "source") for (const radio of document.getElementsByName("listed")) radio.checked = radio.value === target.value;
  });

  document.addEventListener("submit", ({ target: form }) => {
    if (form.id === "snapshot" && form.dataset.running === undefined) nameSnapshot(form);
    if (form.id === "new-volume") chooseGroup(form);
    if (form.id === "new-secret" && form.dataset.running === undefined) generateSecret(form);
  }, true);

  // A confirmation applies only to the disk that was chosen when it was given.
  document.addEventListener("change", ({ target }) => {
    const erase = document.getElementById("erase");
    if (target.id === "standby" && erase) erase.checked = false;
  });

  document.addEventListener("weir:answer", ({ detail: { form, answer } }) => {
    if (answer.chap_secret) sessionStorage.setItem(keyOf(answer.id, 1), answer.chap_secret);
    if (form.id === "new-secret") sessionStorage.setItem(keyOf(pendingSecret.volume, answer.revision), pendingSecret.secret);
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

  if (sessionStorage.getItem("session") !== session) {
    for (const key of Object.keys(sessionStorage)) if (key.startsWith("chap/")) sessionStorage.removeItem(key);
  }
  sessionStorage.setItem("session", session);
  document.addEventListener("weir:page", showSecret);
  showSecret();
})();
