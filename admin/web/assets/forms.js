// Submits forms to the REST API. data-call names the call ("POST /api/v1/volumes"). Fields go into the body by name, converted
// according to data-as (number, hours, days, bytes, time, list, entries, json, ticked, joined, subset), or into the query (data-in="query") or the path ("{name}"). The
// fields within a data-row element form one object in the list of that name; empty rows are skipped. A field with data-as="body" is
// the whole body, as JSON.
//
// data-job runs a long call as a job and shows its progress. data-cancel adds a button that cancels the job. Any other call that is
// slow shows data-waiting, or a general text. data-lasting shows the result of a job above the page, where it outlasts its form.
//
// A field with data-as="point" takes the name of a snapshot or a time, which it also puts into the form's field "time". A hidden field
// with data-point-time has the label of a recovery point, which is assembled from the journal first unless it is stored. A form with
// data-auto is submitted when the page opens.
//
// An empty field is left out if it has data-skip, and is never read as 0. data-keep marks a form that shows present settings: it keeps
// its values, and is not sent while it is unchanged. Its unedited fields are sent with the values that are present then. An unedited
// field with data-unedited is left out instead, and that attribute may name a flag to send in its place. A field with data-repeats
// must equal the field of that name.
//
// Before a call that destroys data, the daemon responds with a question, which a dialog asks. After a call, the form shows the daemon's
// words for the result (see admin/forms.go). data-then opens a page instead, which then shows any warning, or that nothing was changed.
// data-into names the dialog element that shows the response field data-field once. An error appears below the field that it names,
// and reveals that field if its paragraph is hidden.
"use strict";

(() => {
  // toBytes reads a size as commands and files do: G, Gi and GiB are powers of 1024, GB is one of 1000.
  function toBytes(field) {
    const text = field.value;
    const m = /^\s*([0-9]+(?:\.[0-9]+)?)\s*(?:([kmgtp])(i?b?)|b)?\s*$/.exec(text.toLowerCase());
    if (!m) throw wrong(`“${text}” is not a size. Write it like 512 MiB or 10 GiB`, field);
    if (Number(m[1]) > 0 && !/[a-z]/i.test(text)) throw wrong(`“${text}” needs a unit, for example ${m[1]} GiB.`, field);
    const n = Math.round(Number(m[1]) * (m[3] === "b" ? 1000 : 1024) ** (m[2] ? "kmgtp".indexOf(m[2]) + 1 : 0));
    return n % 512 === 0 ? n : Math.ceil(n / 4096) * 4096; // round up a size that is not a whole number of sectors
  }

  function toNumber(field) {
    if (field.value.trim() === "") throw wrong("Enter a number. An empty field does not count as 0.", field);
    return Number(field.value);
  }

  function valueOf(field) {
    if (field.dataset.skip !== undefined && field.type === "number" && field.value === "") return "";
    if (field.dataset.as === "ticked") return new FormData(field.form).getAll(field.name);
    if (["joined", "subset"].includes(field.dataset.as)) return joined(field);
    if (field.type === "checkbox") return field.checked;
    switch (field.dataset.as) {
      case "bytes": return toBytes(field);
      case "time": return field.dataset.instant;
      case "json": return JSON.parse(field.value);
      case "number": return toNumber(field);
      case "hours": return Math.round(toNumber(field) * 3600);
      case "days": return Math.round(toNumber(field) * 86400);
      case "list": return field.value.split(/[\s,]+/).filter(Boolean);
      case "entries": return field.value.split("\n").map((line) => line.trim()).filter(Boolean).map(entryOf);
      default: return field.value;
    }
  }

  // joined returns the ticked values of a list, separated by commas. An empty list would mean all to the API, so it is refused. A subset
  // that leaves nothing out is empty.
  function joined(field) {
    const values = new FormData(field.form).getAll(field.name);
    if (!values.length) throw wrong("Select at least one.", field);
    const complete = !field.form.querySelector(`[name="${field.name}"]:not(:checked)`);
    return field.dataset.as === "subset" && complete ? "" : values.join(",");
  }

  const ticksOf = (heading) => [...heading.closest("fieldset").querySelectorAll("[type=checkbox][name]")];

  // showTicks makes the box in the heading of each list (data-ticks) show whether all or some of the list are ticked.
  function showTicks() {
    for (const heading of document.querySelectorAll("[data-ticks]")) {
      heading.checked = ticksOf(heading).every((box) => box.checked);
      heading.indeterminate = !heading.checked && ticksOf(heading).some((box) => box.checked);
    }
  }

  document.addEventListener("change", ({ target }) => {
    if (target.dataset.ticks !== undefined) for (const box of ticksOf(target)) box.checked = target.checked;
    showTicks();
  });
  new MutationObserver(showTicks).observe(document.body, { childList: true, subtree: true });
  addEventListener("pageshow", showTicks);

  // resolveTimes lets the daemon read the times in a form, because the pages show its zone and not that of the browser.
  async function resolveTimes(form) {
    for (const field of form.querySelectorAll('[data-as="time"]')) {
      const text = field.value.trim();
      field.dataset.instant = text && await call("GET", "/time?" + new URLSearchParams({ text })).catch((e) => { throw wrong(e.message, field); });
    }
    for (const field of form.querySelectorAll('[data-as="point"]')) {
      const query = new URLSearchParams({ text: field.value.trim(), or_name: "" });
      form.elements.time.value = await call("GET", "/time?" + query).catch((e) => { throw wrong(e.message, field); });
    }
  }

  // checkTimeSelected refuses a form or link for the selected point while another time is typed above it, which it would not use.
  function checkTimeSelected(action) {
    const typed = document.querySelector(".findtime [name=time]");
    const usesPoint = action.closest("#selected") && !action.matches(".findfile");
    if (usesPoint && typed && typed.value.trim() !== typed.defaultValue) {
      throw new Error("The time that you typed is not selected yet, so nothing was done. Press “Select time” first.");
    }
  }

  // storePoint makes sure that the recovery point of a form is stored, because retention may have left it only in the journal. It
  // refuses any other point.
  async function storePoint(form) {
    const field = form.querySelector("[data-point-time]");
    if (!field) return;
    const group = "/api/v1/groups/" + encodeURIComponent(field.dataset.group), time = field.dataset.pointTime;
    const missing = (e) => { if (e.status !== 404) throw e; };
    if (field.value && await call("GET", `${group}/snapshots/${field.value}`).catch(missing)) return;

    const job = await call("POST", `${group}/snapshot-at?` + new URLSearchParams({ time }), undefined, true);
    const cancel = form.appendChild(cancelButton(() => cancelJob(job.id)));
    const { result: found } = await follow(job, progressOf(form)).finally(() => cancel.remove());
    const label = `${found.point.end}~${found.point.digest.slice(0, 16)}`;
    const selector = found.coverage?.gateway_clock?.point ?? found.time;
    const same = field.value.includes("~") ? field.value === label : Date.parse(selector) === Date.parse(time);
    if (!same) throw new Error("This recovery point is no longer available, and nothing was changed. Choose another time.");
    field.value = label;
  }

  // queryOf returns the fields of a form that requests a page or a fragment.
  async function queryOf(form) {
    await resolveTimes(form);
    const query = new URLSearchParams(new FormData(form));
    for (const field of form.querySelectorAll('[data-as="time"], [data-as="joined"]')) query.set(field.name, valueOf(field));
    return "?" + query;
  }

  // entryOf reads a line of access rules: a name, and ",ro" when it may only read.
  function entryOf(line) {
    const name = line.replace(/\s*,\s*ro$/, "");
    return name === line ? { name } : { name, read_only: true };
  }

  // read turns the fields of a form into the parts of a call.
  function read(form) {
    const body = {}, query = new URLSearchParams(), rows = new Map();
    for (const field of form.elements) {
      if (field.dataset.confirm !== undefined && field.value !== field.dataset.confirm) {
        throw wrong(`Type ${field.dataset.confirm} to confirm.`, field);
      }
      if (field.dataset.repeats && field.value !== form.elements[field.dataset.repeats].value) throw wrong("The two entries differ.", field);
      if (field.dataset.as === "body") return { body: JSON.parse(field.value), query: "" };
      if (!field.name || field.disabled || field.tagName === "FIELDSET" || (field.type === "radio" && !field.checked)) continue;
      if (field.dataset.unedited !== undefined && !isEdited(field)) {
        if (field.dataset.unedited) body[field.dataset.unedited] = true;
        continue;
      }
      const value = valueOf(field), row = field.closest("[data-row]");
      if (row && !rows.has(row)) rows.set(row, {});
      if (field.dataset.skip !== undefined && (value === "" || value === false)) continue;
      if (field.dataset.in === "query" && field.dataset.as === "ticked") {
        if (!value.length) throw wrong("Select at least one.", field);
        if (field.checked) query.append(field.name, field.value);
      } else if (field.dataset.in === "query") query.set(field.name, value);
      else if (field.dataset.in !== "path") put(rows.get(row) ?? body, field.name.split("."), value);
    }
    for (const [row, object] of rows) {
      const list = body[row.dataset.row] ??= []; // a missing list would keep the present entries
      if (Object.values(object).some((v) => typeof v === "string" && v)) list.push(object);
    }
    return { body, query: query.size ? "?" + query : "" };
  }

  const isTickable = (field) => field.type === "checkbox" || field.type === "radio";

  // isEdited reports whether a field differs from what the page has put there, or did when its form was sent.
  function isEdited(field) {
    if (field.dataset.sent !== undefined) return true;
    if (isTickable(field)) return field.checked !== field.defaultChecked;
    if (field.options) return field.selectedIndex !== Math.max([...field.options].findIndex((option) => option.defaultSelected), 0);
    return field.defaultValue !== undefined && field.value !== field.defaultValue;
  }

  // refreshUnedited gives the unedited fields of a form the values of a reloaded page. Otherwise the form would undo what others have
  // changed since the page was opened. Hidden fields stay, because a revision is there to detect such a change.
  async function refreshUnedited(form) {
    const unedited = [...form.elements].filter((field) => field.name && !field.matches("fieldset, [type=hidden]") && !isEdited(field));
    if (!unedited.length) return;
    const page = await Weir.fetchFresh().catch(() => { throw new Error(unreachable); });
    const fields = [...page.forms].filter((other) => other.dataset.call === form.dataset.call).flatMap((other) => [...other.elements]);
    for (const field of unedited) {
      const present = fields.find((other) => other.id === field.id && other.name === field.name && (!isTickable(field) || other.value === field.value));
      if (present && !present.isEqualNode(field) && !isEdited(field)) field.replaceWith(present);
    }
  }

  // wrong creates an error for a field, given as an element or by name.
  function wrong(text, field) {
    return Object.assign(new Error(text), { field });
  }

  function put(object, names, value) {
    const last = names.pop();
    for (const n of names) object = object[n] ??= {};
    object[last] = value;
  }

  // fill replaces each "{name}" in a URL with the value of that field of the form, or else of the answer, where it may be nested.
  function fill(address, form, answer) {
    const answered = (name) => name.split(".").reduce((object, key) => object?.[key], answer);
    return address.replace(/\{([a-z_.]+)\}/g, (_, name) => encodeURIComponent(form.elements[name]?.value || (answered(name) ?? "")));
  }

  const formMediaType = "application/vnd.weir.form+json";

  function headers(accept, job) {
    const h = { Accept: accept, "Content-Type": "application/json" };
    const csrf = document.querySelector('meta[name="csrf"]')?.content;
    if (csrf) h["X-CSRF-Token"] = csrf;
    if (job) h.Prefer = "respond-async";
    return h;
  }

  // problemText words a problem as detailText in functions.go does, and adds its advice. Commands are indented or start with "weir",
  // and are not capitalized.
  function problemText(p) {
    let detail = p.detail?.startsWith(p.title + ": ") ? p.detail.slice(p.title.length + 2) : p.detail;
    if (p.status === 404 && /^[a-z]+ "(\\.|[^"\\])*"($|;| in | with )/.test(detail)) detail = `There is no ${detail}.`;
    const advice = p.action?.replace(/^(?!weir )[a-z](?=[a-z]*[ ,:;])/gm, (letter) => letter.toUpperCase());
    return [detail || p.title || "The request failed.", advice].filter(Boolean).join("\n");
  }

  const unreachable = "The daemon is unreachable. Is it running?";

  async function request(address, options) {
    try {
      return await fetch(address, options);
    } catch {
      throw new Error(unreachable);
    }
  }

  // call makes a call and returns the answer, which is the job if one is asked for.
  async function call(method, address, body, job, moreHeaders) {
    const hasBody = method !== "GET" && body !== undefined;
    const allHeaders = { ...headers("application/json", job), ...moreHeaders };
    const answer = await request(address, { method, headers: allHeaders, body: hasBody ? JSON.stringify(body) : undefined });
    const text = await answer.text();
    const data = text ? JSON.parse(text) : {};
    if (answer.status === 401 && !data.field) throw Object.assign(new Error("Your session has ended. Reload the page, and log in again."), { status: 401 });
    if (!answer.ok) throw Object.assign(wrong(problemText(data), data.field), { status: answer.status });
    return data;
  }

  // callForForm returns the result of a call with its outcome, or its job if one is asked for. It returns null if the user has declined
  // the daemon's question.
  async function callForForm(method, address, body, action, job) {
    const response = await call(method, address, body, job, { Accept: formMediaType });
    if (!response.question) return response;
    if (!await agrees(response.question, action)) return null;
    return call(method, address, body, job, { Accept: formMediaType, "Weir-Confirmed": "yes" });
  }

  function element(tag, properties, ...children) {
    const created = Object.assign(document.createElement(tag), properties);
    created.append(...children);
    return created;
  }

  // agrees asks a question in a dialog. action is the text of the button that agrees.
  async function agrees({ text, effects }, action) {
    const buttons = [element("button", { className: "danger", value: "yes" }, action), element("button", { className: "quiet", autofocus: true }, "Cancel")];
    const dialog = element("dialog", { id: "question", ariaLabel: text },
      element("h2", {}, text),
      element("ul", { className: "effects" }, ...effects.map((effect) => element("li", {}, effect))),
      element("form", { method: "dialog" }, element("p", { className: "actions" }, ...buttons)));
    document.body.append(dialog);
    dialog.showModal();
    await new Promise((resolve) => dialog.addEventListener("close", resolve));
    dialog.remove();
    return dialog.returnValue === "yes";
  }

  // follow reports the progress of a job, and returns its result with its outcome. It outlasts a lost connection.
  async function follow(job, onProgress) {
    for (let pause = 100; ; pause = Math.min(2 * pause, 1000)) {
      await new Promise((resolve) => setTimeout(resolve, pause));
      let now, outcome;
      try {
        ({ result: now, outcome } = await callForForm("GET", "/api/v1/jobs/" + job.id));
      } catch (e) {
        if (e.status < 500) throw e;
        onProgress({ what: "The connection is lost, which does not stop the operation. Trying again…" });
        continue;
      }
      if (now.started !== job.started || now.state === "interrupted") throw new Error("The daemon was restarted during the operation. Check its result, and repeat it if necessary.");
      if (now.state === "cancelled") throw new Error("The operation was canceled.");
      if (now.state === "failed") throw wrong(problemText(now.problem), now.problem.field);
      if (now.state === "done") return { result: now.result ?? {}, outcome };
      onProgress(now.progress ?? {});
    }
  }

  // The tab remembers each job that it has started until it has shown the outcome, so that the page finds it again after a reload.
  const jobPrefix = "job ";

  // track follows a remembered job. It shows the progress in place(), which it asks for each time.
  async function track(job, place) {
    let shown, report;
    const onProgress = (progress) => {
      if (place() !== shown) {
        shown = place();
        report = progressOf(shown);
      }
      report(progress);
    };
    sessionStorage.setItem(jobPrefix + job.id, JSON.stringify(job));
    onProgress({});
    try {
      return await follow(job, onProgress);
    } finally {
      sessionStorage.removeItem(jobPrefix + job.id);
    }
  }

  // jobCard returns a place for the progress or outcome of a form that is gone. It is outside the main element, which live updates replace.
  function jobCard(title) {
    const card = document.createElement("section"), heading = document.createElement("h2");
    card.className = "card";
    card.setAttribute("aria-label", "Progress of: " + title);
    heading.textContent = title;
    card.append(heading);
    document.getElementById("operations").append(card);
    return card;
  }

  // resume shows a job that this page had started before it was reloaded.
  async function resume(job) {
    const card = jobCard(job.title);
    try {
      tell(card, (await track(job, () => card)).outcome);
      if (job.then) card.append(element("a", { href: job.then }, "Show the result"));
    } catch (e) {
      refuse(card, new Error(e.message));
    }
  }

  for (const key of Object.keys(sessionStorage).filter((k) => k.startsWith(jobPrefix))) {
    const job = JSON.parse(sessionStorage.getItem(key));
    if (job.page === location.pathname) resume(job);
  }

  // The page that data-then has opened shows the outcome of the form, unless it is another page that shows a success by itself.
  const carriedKey = "outcome";
  const needsAttention = (outcome) => ["idle", "warn", "bad"].includes(outcome?.mark);

  addEventListener("pageshow", () => {
    const carried = JSON.parse(sessionStorage.getItem(carriedKey));
    sessionStorage.removeItem(carriedKey);
    if (!carried) return;
    tell(jobCard(carried.title), carried.outcome);
    scrollTo({ top: 0, behavior: "instant" });
  });

  // eventsOf reads server-sent events, each with data of one line.
  async function* eventsOf(answer) {
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      rest += value;
      const all = rest.split("\n\n");
      rest = all.pop();
      for (const one of all) {
        const kind = /^event: (.*)$/m.exec(one)?.[1], data = /^data: (.*)$/m.exec(one)?.[1];
        if (data) yield { kind, data: JSON.parse(data) };
      }
    }
  }

  // outcome returns the element that shows a form's result, by default at the end of the form.
  function outcome(form, role, place = form) {
    for (const e of form.querySelectorAll(".outcome")) e.remove();
    for (const e of form.querySelectorAll("[aria-invalid]")) e.removeAttribute("aria-invalid");
    const p = document.createElement(place === form ? "p" : "span");
    p.className = "outcome";
    p.setAttribute("role", role);
    place.append(p);
    return p;
  }

  // tell shows the daemon's words for a result. There are none if the user may not read it.
  function tell(form, { mark, text, link } = { mark: "idle", text: "The operation has ended." }) {
    const p = outcome(form, mark === "bad" ? "alert" : "status");
    p.classList.add(mark);
    p.textContent = text;
    if (link) p.append(" ", element("a", { href: link.path }, link.text));
  }

  // capitalized begins a message with a capital letter, unless it begins with a name, a path, or something that the user has typed.
  function capitalized(message, form) {
    const [word] = /^[a-z]+(?=[ ,:;])/.exec(message) ?? [];
    const isTyped = [...form.elements ?? []].some((field) => field.value === word);
    return !word || isTyped ? message : message[0].toUpperCase() + message.slice(1);
  }

  // refuse shows an error, below the field that it concerns if there is one.
  function refuse(form, e) {
    const field = typeof e.field === "string" ? form.elements.namedItem(e.field) : e.field;
    const p = outcome(form, "alert", field instanceof Element ? field.closest("p, fieldset") ?? form : form);
    p.classList.add("bad");
    p.textContent = capitalized(e.message, form);
    if (!(field instanceof Element)) return;
    field.closest("details")?.setAttribute("open", "");
    field.closest("p")?.removeAttribute("hidden");
    p.id = "wrong-" + (field.id || field.name);
    field.setAttribute("aria-invalid", "true");
    field.setAttribute("aria-errormessage", p.id);
    (field.matches("fieldset") ? field.querySelector("input") : field).focus();
  }

  function progressOf(form) {
    const p = outcome(form, "status");
    const text = document.createElement("span"), bar = document.createElement("progress");
    bar.setAttribute("aria-label", "Progress");
    p.append(text, " ", bar);
    text.textContent = "Working…";
    return (x) => {
      text.textContent = [x.note, x.what].filter(Boolean).join("; ") || "Working…";
      if (x.total > 0) { bar.max = x.total; bar.value = x.done; }
    };
  }

  async function submit(form) {
    const showsSettings = form.dataset.keep !== undefined;
    if (showsSettings && ![...form.elements].some(isEdited)) {
      return tell(form, { mark: "idle", text: "Nothing was changed, because you have not edited the form." });
    }
    const [method, address] = form.dataset.call.split(" ");
    // A live update may replace the form, so data-errors can name a lasting place for the errors that concern no field.
    const errors = document.getElementById(form.closest("[data-errors]")?.dataset.errors);
    errors?.replaceChildren();
    form.querySelector(".outcome")?.remove();
    for (const ended of document.querySelectorAll("#operations :is(.ok, .busy, .idle, .warn, .bad)")) ended.parentElement.remove();
    const buttons = [...form.querySelectorAll("button")];
    for (const b of buttons) b.setAttribute("aria-disabled", "true");
    form.dataset.running = "";
    const title = buttons.at(-1)?.textContent ?? "Operation";
    let card;
    const place = () => (form.isConnected ? form : (card ??= jobCard(title)));
    const slow = setTimeout(() => form.querySelector(".outcome progress") || progressOf(form)({ what: form.dataset.waiting }), 500);
    try {
      checkTimeSelected(form);
      await resolveTimes(form);
      read(form); // a mistake in a field is reported before a long assembly
      await storePoint(form);
      if (showsSettings) await refreshUnedited(form);
      const { body, query } = read(form);
      const empty = method === "DELETE" || (Object.keys(body).length === 0 && form.dataset.empty === undefined);
      const parts = [method, fill(address, form) + query, empty ? undefined : body];
      const isJob = form.dataset.job !== undefined;
      let response = await callForForm(...parts, title, isJob);
      if (isJob && response) {
        const { id, started } = response, then = form.dataset.then && fill(form.dataset.then, form);
        if (form.dataset.cancel !== undefined) form.append(cancelButton(cancelJob.bind(null, id)));
        response = await track({ id, started, page: location.pathname, title, then }, place);
      }
      if (response) after(form, response, place, title);
      else tell(form, { mark: "idle", text: "Nothing was changed." });
    } catch (e) {
      if (errors) form.querySelector(".outcome")?.remove();
      if (place() === card) refuse(card, new Error(e.message));
      else refuse(errors && !e.field ? errors : form, e);
    } finally {
      clearTimeout(slow);
      delete form.dataset.running;
      form.querySelector("[data-cancels]")?.remove();
      for (const b of buttons) b.removeAttribute("aria-disabled");
    }
  }

  const cancelJob = (id) => call("DELETE", "/api/v1/jobs/" + id).catch(() => {}); // the job's outcome is shown anyway

  function cancelButton(cancel) {
    const button = element("button", { type: "button", className: "quiet" }, "Cancel");
    button.dataset.cancels = "";
    button.addEventListener("click", cancel);
    return button;
  }

  function after(form, { result: answer = {}, outcome }, place, title) {
    document.dispatchEvent(new CustomEvent("weir:answer", { detail: { form, answer } }));
    if (form.dataset.then) {
      const to = new URL(fill(form.dataset.then, form, answer), location.href);
      const samePage = to.pathname === location.pathname && to.search === location.search;
      if (needsAttention(outcome) || (samePage && !to.hash && form.dataset.auto === undefined)) {
        sessionStorage.setItem(carriedKey, JSON.stringify({ title, outcome }));
      }
      if (form.dataset.auto === undefined) location.assign(to);
      else location.replace(to); // going back must not submit the form again
      if (to.hash && samePage) location.reload(); // changing only the fragment does not reload the page
      return;
    }
    if (form.dataset.lasting !== undefined && form.isConnected) { // the next live update removes the form, but not its result
      form.querySelector(".outcome")?.remove();
      place = () => jobCard(title);
      scrollTo({ top: 0, behavior: "instant" });
    }
    // A live update that has removed the form shows the effect of a short call.
    if (form.isConnected || form.dataset.job !== undefined || needsAttention(outcome)) tell(place(), outcome);
    if (form.dataset.keep === undefined) form.reset();
    else for (const field of [...form.elements].filter(isEdited)) field.dataset.sent = ""; // the page's value is no longer the present one
    if (form.dataset.into) reveal(document.getElementById(form.dataset.into), answer[form.dataset.field]);
  }

  // reveal shows a text in a dialog, and erases it when the dialog is closed.
  function reveal(place, text) {
    const dialog = place.closest("dialog");
    place.textContent = [text].flat().join("\n");
    dialog.addEventListener("close", () => { place.textContent = ""; }, { once: true });
    dialog.showModal();
  }

  // show runs a long read-only call (data-show), and puts the HTML response into data-place.
  async function show(form) {
    form.dataset.running = "";
    const abort = new AbortController();
    try {
      const place = document.getElementById(form.dataset.place);
      place.replaceChildren(); // an earlier confirmation must not outlast a refused request
      checkTimeSelected(form);
      await storePoint(form);
      const report = progressOf(form);
      if (form.dataset.cancel !== undefined) form.append(cancelButton(() => abort.abort()));
      const { kind, data } = await stream(form.dataset.show + await queryOf(form), report, abort.signal);
      if (kind === "problem") throw new Error(problemText(data));
      place.innerHTML = data;
      place.querySelector("[data-focus]")?.focus();
      form.querySelector(":scope > .outcome")?.remove();
    } catch (e) {
      refuse(form, abort.signal.aborted ? new Error("The operation was canceled.") : e);
    } finally {
      delete form.dataset.running;
      form.querySelector("[data-cancels]")?.remove();
    }
  }

  // navigate submits an ordinary GET form that contains a time.
  async function navigate(form) {
    try {
      const to = new URL(form.action);
      to.search = await queryOf(form);
      location.assign(to);
    } catch (e) {
      refuse(form, e);
    }
  }

  async function stream(address, onProgress, signal) {
    const answer = await request(address, { headers: headers("text/event-stream"), signal });
    if (!answer.ok) throw new Error("The request was refused: " + answer.status + " " + answer.statusText);
    for await (const e of eventsOf(answer)) {
      if (e.kind === "progress") onProgress(e.data);
      else return e;
    }
    throw new Error("The connection was lost. Try again.");
  }

  // The browser's own tooltip for a pattern mismatch is unhelpful, and covers the field's hint.
  document.addEventListener("invalid", (e) => {
    const field = e.target;
    if (!field.validity.patternMismatch) return;
    e.preventDefault();
    const fits = (text) => new RegExp(`^(?:${field.pattern})$`).test(text);
    const dashed = field.value.trim().replace(/\s+/g, "-");
    const near = [dashed, dashed.toLowerCase()].find(fits);
    refuse(field.form, { field, message: `“${field.value}” is not allowed here.` + (near ? ` “${near}” would be.` : "") });
  }, true);

  // A confirmation describes the input that was reviewed, so it is removed when that changes.
  document.addEventListener("input", (e) => {
    const place = document.getElementById(e.target.form?.dataset.place);
    if (place?.querySelector("form:not([data-running])")) place.replaceChildren();
  });

  document.addEventListener("submit", (e) => {
    const form = e.target;
    if (!form.dataset.call && !form.dataset.show && !form.querySelector('[data-as="time"]')) return;
    e.preventDefault();
    if (form.dataset.running !== undefined) return;
    if (form.dataset.call) submit(form);
    else if (form.dataset.show) show(form);
    else navigate(form);
  });

  document.addEventListener("click", (e) => {
    if (!e.target.matches("#selected form a.button")) return;
    try {
      checkTimeSelected(e.target);
    } catch (error) {
      e.preventDefault();
      refuse(e.target.closest("form"), error);
    }
  });

  // The button of a listed file searches for its versions.
  document.addEventListener("click", ({ target }) => {
    if (target.dataset.versions === undefined) return;
    const field = document.getElementById("find-path");
    field.value = target.dataset.versions;
    field.focus();
    field.form.requestSubmit();
  });

  document.querySelector("form[data-auto]")?.requestSubmit();
})();
