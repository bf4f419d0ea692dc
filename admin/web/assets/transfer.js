// Transfers files to and from the REST API. A form with data-upload posts its file, with its other fields as the query. A form with
// data-download posts nothing, and saves the response under the name data-file.
"use strict";

(() => {
  const dryRunBytes = 128 * 1024;
  const capitalized = (text) => text[0].toUpperCase() + text.slice(1);

  // post returns the response as a blob. It uses XMLHttpRequest, because fetch does not report the progress of an upload.
  async function post(address, body, onProgress) {
    const request = new XMLHttpRequest();
    request.open("POST", address);
    request.responseType = "blob";
    request.setRequestHeader("Accept", "application/vnd.weir.form+json");
    request.setRequestHeader("Content-Type", "application/octet-stream");
    request.setRequestHeader("X-CSRF-Token", document.querySelector('meta[name="csrf"]').content);
    request.upload.onprogress = onProgress;
    await new Promise((resolve) => {
      request.onloadend = resolve;
      request.send(body);
    });
    if (request.status === 200) return request.response;
    if (request.status === 0) throw new Error("The connection was lost during the transfer. Try again.");
    if (request.status === 401) throw new Error("Your session has ended. Reload the page.");
    const problem = await request.response.text().then(JSON.parse).catch(() => ({ detail: `The request failed with status ${request.status}.` }));
    throw new Error([problem.detail?.replace(problem.title + ": ", ""), problem.action].filter(Boolean).map(capitalized).join("\n"));
  }

  // upload sends the start of the file first, so that a refusal does not take as long as the whole transfer.
  async function upload(form, outcome) {
    const file = form.querySelector("[type=file]").files[0];
    const address = form.dataset.upload + "?" + new URLSearchParams(new FormData(form));
    await post(address + "&dry_run=true", file.slice(0, dryRunBytes));
    const bar = Object.assign(document.createElement("progress"), { max: file.size, ariaLabel: "Progress" });
    outcome.replaceChildren("Uploading and verifying… ", bar);
    const response = await post(address, file, (e) => { bar.value = e.loaded; });
    form.reset();
    return JSON.parse(await response.text()).outcome.text;
  }

  async function download(form) {
    const href = URL.createObjectURL(await post(form.dataset.download));
    Object.assign(document.createElement("a"), { href, download: form.dataset.file }).click();
    return `The file ${form.dataset.file} is in your downloads.`;
  }

  document.addEventListener("submit", async (e) => {
    const form = e.target;
    if (!form.dataset.upload && !form.dataset.download) return;
    e.preventDefault();
    const button = form.querySelector("button");
    if (button.hasAttribute("aria-disabled")) return;
    button.setAttribute("aria-disabled", "true");
    form.querySelector(".outcome")?.remove();
    const outcome = Object.assign(document.createElement("p"), { className: "outcome", role: "status", textContent: "Working…" });
    form.append(outcome);
    try {
      outcome.textContent = await (form.dataset.upload ? upload : download)(form, outcome);
      outcome.classList.add("ok");
    } catch (error) {
      Object.assign(outcome, { className: "outcome bad", role: "alert", textContent: error.message });
    } finally {
      button.removeAttribute("aria-disabled");
    }
  });
})();
