// What the forms say about their calls, what they ask first, and the daily work that they cover.
import { readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { scenario, open, step, sees, accessible, firstLogin, password, setHidden, run, facts } from "./lib.mjs";

async function io(volume, command) {
  const { code, out } = await run("qemu-io", "-f", "raw", "-c", command, `nbd://${facts.nbd}/${volume}`).done;
  if (code !== 0 || out.includes("failed")) throw new Error(`${command}: ${out}`);
}

await scenario(async () => {
  const page = await open();
  const press = (name) => page.getByRole("button", { name, exact: true }).last().click();
  const fill = (label, value) => page.getByLabel(label, { exact: true }).first().fill(value);
  const api = (method, path, body) => page.evaluate(async ([method, path, body]) => {
    const headers = { "X-CSRF-Token": document.querySelector('meta[name="csrf"]').content };
    const answer = await fetch("/api/v1" + path, { method, headers, body: body && JSON.stringify(body) });
    if (!answer.ok) throw new Error(await answer.text());
    return answer.status === 204 ? null : answer.json();
  }, [method, path, body]);

  await step("the first volume gets its standby disk by a path", page, async () => {
    await page.goto(facts.setup);
    await accessible(page, "setup");
    await firstLogin(page);
    await page.goto("/volumes");
    await fill("Name", "v");
    await fill("Size", "50 MB");
    await page.locator("#chap").uncheck();
    await fill("Addresses and networks", "127.0.0.1");
    await fill("Standby disk", facts.standby + "/v.img");
    await accessible(page, "first-volume");
    await press("Create volume");
    await sees(page, "#state", "Protected by recovery points and a standby disk");
  });

  await step("a snapshot gets an expiry, which a new name keeps", page, async () => {
    await io("v", "write -P 3 0 1M");
    await page.goto("/groups/v");
    await fill("Snapshot name", "first");
    await fill("Days until it expires", "2");
    await press("Create snapshot");
    await sees(page, ".outcome.ok", /Snapshot first is created. It expires at/);
    await page.getByRole("link", { name: "Show the snapshot" }).click();
    await sees(page, "#about", "until it expires");
    const expiryOf = async (name) => (await api("GET", "/groups/v/snapshots/" + name)).expires;
    const expiry = await expiryOf("first");
    await fill("Name", "three");
    await press("Save snapshot");
    await sees(page, "h1", "Snapshot three");
    await sees(page, "#about", "until it expires");
    if (await expiryOf("three") !== expiry) throw new Error(`the expiry has moved from ${expiry} to ${await expiryOf("three")}`);
    await fill("Days until it expires", "");
    await press("Save snapshot");
    await sees(page, ".outcome.ok", "It is kept until you delete it");
    await page.screenshot({ path: facts.shots + "/expiry.png", fullPage: true });
  });

  await step("a schedule is set and shown", page, async () => {
    await page.goto("/groups/v");
    await page.getByText("Set a schedule").click();
    await fill("Name of the schedule", "weekly");
    await page.getByLabel("sun").check();
    await press("Save schedule");
    await sees(page, ".outcome.ok", "Schedule weekly creates its next snapshot");
    await sees(page, "#schedules tr", /weekly.*sun at 02:00.*14d/s);
    await accessible(page, "schedule");
  });

  await step("a revert is previewed, and its answer leads to the snapshot that undoes it, if there is one", page, async () => {
    const revert = async (discard) => {
      await page.getByText("Revert v", { exact: true }).click();
      await page.getByLabel("Discard unsent writes").setChecked(discard);
      await press("Revert the volume");
      await sees(page, "#question", /Revert to.*v: .* differ.*unsent writes of the group/s);
      if (discard) await sees(page, "#question", "there is no undo");
    };
    const agree = () => page.locator("#question .danger").click();
    await io("v", "write -P 4 0 1M");
    await page.goto("/groups/v/restore?point=three");
    await revert(false);
    await page.screenshot({ path: facts.shots + "/revert.png" });
    await press("Cancel");
    await sees(page, ".outcome", "Nothing was changed");
    await io("v", "read -P 4 0 1M");
    await press("Revert the volume");
    await agree();
    await page.getByRole("link", { name: "Select that snapshot" }).click();
    await sees(page, "#selected h2", "Snapshot before-revert");
    await revert(true);
    await agree();
    await sees(page, ".outcome", "this revert cannot be undone");
    await io("v", "read -P 4 0 1M");
  });

  await step("browsing does not ignore a typed time", page, async () => {
    await fill("Time", "1 second ago");
    await page.getByRole("link", { name: "Browse files" }).click();
    await sees(page, "#selected .outcome.bad", "is not selected yet");
  });

  await step("a receiver that fails the test is named", page, async () => {
    let broken = false;
    const hook = createServer((request, answer) => answer.writeHead(broken && request.url === "/b" ? 500 : 200).end());
    await new Promise((listening) => hook.listen(0, "127.0.0.1", listening));
    try {
      const add = (path) => api("POST", "/alerts/receivers", { webhook_url: `http://127.0.0.1:${hook.address().port}${path}` });
      const a = await add("/a"), b = await add("/b");
      broken = true;
      await page.goto("/settings");
      await press("Send a test message");
      await sees(page, ".outcome.warn", new RegExp(`accepted by .*${a.id}.*${b.id}\\) has failed: .*500`, "s"));
    } finally {
      hook.close();
    }
  });

  await step("no form reports a refused call as done, sends unchanged settings, or takes an empty field for 0", page, async () => {
    await api("POST", "/clones", { group: "v", point: "three", name: "c", writable: true });
    const refusal = { title: "conflict", status: 409, detail: 'conflict: "files.img" is refused' };
    let sent = 0;
    await page.route("**/api/v1/**", (route) => {
      if (route.request().method() === "GET") return route.continue();
      sent++;
      return route.fulfill({ status: 409, json: refusal });
    });

    for (const path of ["/volumes", "/volumes/v", "/groups", "/groups/v", "/groups/v/points/three", "/groups/v/restore?point=three", "/groups/v/migration", "/clones/c", "/cluster", "/settings", "/password"]) {
      await page.goto(path);
      await setHidden(page, true); // no update replaces a form
      for (const form of await page.locator("form[data-call]").all()) await tryForm(form, () => sent);
    }
    await page.unroute("**/api/v1/**");
  });

  for (const [mark, result] of [["bad", "a failure"], ["warn", "a partial failure"], ["idle", "no change"]]) {
    await step(`every form shows the daemon's words for ${result}`, page, async () => {
      let outcome;
      await page.goto("/password");
      await page.route("**/api/v1/**", (route) => route.fulfill(answerWith(route.request(), outcome)));
      for (const tag of formsOfTemplates()) {
        outcome = { mark, text: `myFiles.img is ${mark} in ${tag}` };
        await page.evaluate(submitBare, tag);
        await sees(page, `.outcome.${mark}`, outcome.text);
        if (await page.locator(".outcome").count() > 1) throw new Error(`${tag} gives two answers`);
      }
      await page.unroute("**/api/v1/**");
    });
  }

  await step("a rule that deletes points is previewed, and can be declined", page, async () => {
    for (const pattern of [5, 6, 7]) {
      await io("v", `write -P ${pattern} 0 4k`);
      await api("POST", "/volumes/v/wait");
    }
    await page.goto("/groups/v/settings");
    for (const [label, count] of [["newest", "1"], ["minutely", "0"], ["hourly", "0"], ["journal hours", "0"]]) await fill(label, count);
    await press("Set the rule");
    await sees(page, "#question", /cannot be brought back.*would be deleted/s);
    await accessible(page, "question");
    await press("Cancel");
    await sees(page, ".outcome", "Nothing was changed");
    if (!(await api("GET", "/groups/v/retention")).default) throw new Error("the declined rule is set");
    await press("Set the rule");
    await page.locator("#question .danger").click();
    await sees(page, ".outcome.ok", "The rule is set, and keeps 1 last");
  });

  await step("an unedited field does not undo what another user has set", page, async () => {
    await page.goto("/groups/v/settings");
    await api("PUT", "/groups/v/retention", { retention: { keep_weekly: 4 } });
    for (const daily of ["30", await page.getByLabel("daily").inputValue()]) {
      await fill("daily", daily);
      await press("Set the rule");
      await sees(page, ".outcome.ok", `${daily} daily, 4 weekly`);
    }
  });

  await step("the mode async is set without clearing the time of the mode sync", page, async () => {
    await api("PUT", "/groups/v/mode", { mode: "sync", degrade_after: 5 });
    await page.goto("/groups/v/settings");
    await page.getByLabel("Mode", { exact: true }).selectOption("async");
    await press("Set the mode");
    await sees(page, ".outcome.ok", "The mode is async");
  });

  await step("a live update keeps the buttons that have not changed", page, async () => {
    await page.goto("/groups/v");
    const button = await page.getByRole("button", { name: "Delete clone c" }).elementHandle();
    await io("v@c", "write -P 9 0 8M");
    await sees(page, "#clones", "8.0 MiB");
    if (!await button.evaluate((b) => b.isConnected)) throw new Error("the button was replaced");
  });

  await step("a click outlasts an update that replaces its button", page, async () => {
    await page.getByRole("button", { name: "End schedule weekly" }).hover();
    // The page holds updates back for only two seconds of a press. A busy machine needs longer, so the press must start no timer.
    const realTimer = await page.evaluateHandle(() => window.setTimeout);
    await page.evaluate(() => { window.setTimeout = () => 0; });
    await page.mouse.down();
    await realTimer.evaluate((real) => { window.setTimeout = real; });
    await api("PUT", "/groups/v/schedules/yearly", { expire_seconds: 3600 });
    await page.waitForTimeout(1200);
    await page.mouse.up();
    await sees(page, "#schedules tbody", /^(?!.*weekly).*yearly/s);
  });

  await step("the deletion of a clone with writes is confirmed first", page, async () => {
    await press("Delete clone c");
    await sees(page, "#question", "what was written to v@c, which stores 8.0 MiB");
    await page.keyboard.press("Escape");
    await sees(page, "#clones .outcome", "Nothing was changed");
    await io("v@c", "read -P 9 0 8M");
  });

  await step("a tab that was hidden equals a reloaded one", page, async () => {
    await page.goto("/groups/v/points/three");
    await sees(page, "#open", "Existing clones");
    await setHidden(page, true);
    await api("DELETE", "/clones/c?force=true");
    await setHidden(page, false);
    await page.locator("#open:empty").waitFor({ state: "attached" });
  });

  await step("the default directory is offered for the standby disk of a volume", page, async () => {
    await api("PATCH", "/cluster/defaults", { standby_directory: facts.standby });
    await page.goto("/volumes");
    await sees(page, "form", "Standby disk");
    if (!(await page.locator("select#standby").inputValue()).endsWith(facts.standby)) throw new Error("the directory is not selected");
    await fill("Name", "v");
    await press("Create volume");
    await sees(page, ".outcome.bad", /Volume "v" exists/);
  });

  await step("a password is changed", page, async () => {
    await page.goto("/settings");
    await page.getByRole("link", { name: "Change your password" }).click();
    await sees(page, "h1", "Change your password");
    await fill("Present password", "a wrong horse");
    await fill("New password", "another horse 8");
    await fill("Repeat the password", "another horse 9");
    await press("Change password");
    await sees(page, ".outcome.bad", "differ");
    await fill("Repeat the password", "another horse 8");
    await press("Change password");
    await sees(page, ".outcome.bad", "The present password is wrong");
    await fill("Present password", password);
    await press("Change password");
    await sees(page, ".outcome.ok", "Your password is changed");
    await accessible(page, "password");
  });
});

// formsOfTemplates returns the opening tag of every form that makes a call. Those attributes decide where the answer appears. The Go test
// of package outcome checks the daemon's words for each of these calls. A short run takes one form of each kind.
function formsOfTemplates() {
  const directory = "../../admin/web/templates/";
  const text = readdirSync(directory).map((name) => readFileSync(directory + name, "utf8")).join("").replaceAll(/\{\{.*?\}\}/g, " ");
  const tags = text.match(/<form [^>]*data-call=[^>]*>/g);
  const known = /^data-(auto|call|cancel|empty|field|into|job|keep|lasting|plan|rules|then|volume|waiting)$/;
  const unknown = tags.find((tag) => tag.match(/\bdata-[a-z-]+/g).some((attribute) => !known.test(attribute)));
  if (unknown) throw new Error(`this test does not know how ${unknown} answers`);
  const attributesOf = (tag) => tag.match(/\bdata-(into|job|keep|lasting|then)/g)?.join();
  return facts.short ? new Map(tags.map((tag) => [attributesOf(tag), tag])).values() : new Set(tags);
}

// answerWith returns the daemon's response to a call or a job that has an outcome. The mark "bad" stands for an error.
function answerWith(request, outcome) {
  const problem = outcome.mark === "bad" && { title: "conflict", status: 409, detail: "conflict: " + outcome.text };
  if (request.headers().prefer) return { status: 202, json: { id: "j" } };
  if (request.method() === "GET") return { json: { result: { state: problem ? "failed" : "done", problem }, outcome } };
  return problem ? { status: 409, json: problem } : { json: { outcome } };
}

// submitBare runs in a page. It makes a form with one edited field the only content, and submits it. A form that opens a page
// reloads this one.
function submitBare(tag) {
  document.getElementById("operations").replaceChildren();
  document.getElementById("main").innerHTML = `${tag}<input name="edited"><button>Send</button></form><dialog><p id="into"></p></dialog>`;
  const form = document.querySelector("main form");
  form.dataset.call = form.dataset.call.replaceAll(/(?<!^[A-Z]+) /g, "x");
  if (form.dataset.then) form.dataset.then = location.pathname;
  if (form.dataset.into) form.dataset.into = "into";
  form.elements.edited.value = "1";
  form.requestSubmit();
}

// tryForm submits a form while every call is refused. sent returns the number of calls so far.
async function tryForm(form, sent) {
  const name = await form.getAttribute("data-call"), before = sent();
  const submit = () => form.evaluate(async (f) => {
    f.dispatchEvent(new Event("submit", { bubbles: true, cancelable: true })); // without the browser's own checks
    while (f.dataset.running !== undefined) await new Promise((resolve) => setTimeout(resolve, 10));
    const shown = f.querySelector(".outcome") ?? document.querySelector(`#${f.closest("[data-errors]")?.dataset.errors} .outcome`);
    return `${shown?.className}: ${shown?.innerText}`;
  });
  const expect = async (pattern, calls) => {
    const said = await submit();
    if (!pattern.test(said) || sent() - before !== calls) throw new Error(`${name}: ${sent() - before} calls, and “${said}”`);
  };

  await form.evaluate((f) => { for (let d = f; (d = d.parentElement.closest("details"));) d.open = true; });
  if (await form.getAttribute("data-keep") !== null) await expect(/idle: Nothing was changed/, 0);

  await form.evaluate((f) => {
    for (const field of f.elements) field.dataset.sent = "";
    for (const field of f.querySelectorAll("input:not([type=hidden], [type=checkbox], [type=radio])")) field.value ||= field.dataset.confirm ?? "1";
  });
  const numbers = form.locator("[type=number]:not([data-skip])");
  for (const field of await numbers.all()) {
    const value = await field.inputValue();
    await field.fill("");
    await expect(/bad: Enter a number/, 0);
    await field.fill(value);
  }

  await expect(/bad: "files.img" is refused/, 1);
}
