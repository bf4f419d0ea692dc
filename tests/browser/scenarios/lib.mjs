// What all scenarios share: a browser, steps that are reported to the Go test, and the check for accessibility.
import { readFileSync } from "node:fs";
import { spawn } from "node:child_process";
import { createRequire } from "node:module";
import { chromium } from "playwright-core";

const require = createRequire(import.meta.url);
const axe = readFileSync(require.resolve("axe-core/axe.min.js"), "utf8");

export const facts = JSON.parse(process.env.WEIR_SCENARIO);
export const patience = Number(facts.patience ?? 120_000); // timeout in ms for a page to show the expected content on a busy machine

const say = (x) => console.log(JSON.stringify(x));
export const note = (text) => say({ note: text });

// ask has the Go test perform one of its actions.
export function ask(action) {
  say({ ask: action });
  return new Promise((resolve) => process.stdin.once("data", resolve));
}

// followAdvice has the Go test run the newest offered command that has the words in it or above it. type answers its question.
export function followAdvice(words, type = "") {
  say({ follow: words, type });
  return new Promise((resolve) => process.stdin.once("data", resolve));
}

const offered = new Set();

// reportOffers passes on each block of a page that has a Copy button, also in closed details, with the sentence above it.
// A block that a daemon has shown before is no new advice.
async function reportOffers(page) {
  if (!facts.advised || !page) return;
  const origin = new URL(page.url()).origin;
  const offers = await page.locator(".copy:not(dialog:not([open]) *)").evaluateAll((all) => all.map((block) =>
    `${(block.previousElementSibling?.textContent ?? "").replaceAll(/\s+/g, " ")}\n${block.querySelector("pre").textContent}`));
  for (const offer of offers) {
    if (!offered.has(origin + offer)) say({ offer, origin });
    offered.add(origin + offer);
  }
}

let browser, failed = false;
const children = new Set();

// scenario runs body with a browser and ends the process.
export async function scenario(body) {
  process.on("SIGINT", () => end(1));
  browser = await chromium.launch({ executablePath: "/usr/bin/chromium", args: ["--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--process-per-site"], timeout: patience });
  try {
    await body();
  } catch (e) {
    if (!failed) say({ step: "scenario", error: String(e.stack || e) });
    failed = true;
  }
  await end(failed ? 1 : 0);
}

async function end(status) {
  for (const c of children) c.kill();
  await browser?.close().catch(() => {});
  process.exit(status);
}

// open creates a separate browser context with one page. An error on the page fails the current step.
export async function open(options = {}) {
  // Reduced motion turns smooth scrolling off, which can move a button away between the press and the release of a click.
  const context = await browser.newContext({ viewport: { width: 1280, height: 900 }, baseURL: facts.base, acceptDownloads: true, reducedMotion: "reduce",
    timezoneId: "America/New_York", ...options });
  context.setDefaultTimeout(patience);
  const page = await context.newPage();
  page.complaints = [];
  page.on("pageerror", (e) => page.complaints.push(e.message));
  page.on("console", (m) => { if (m.type() === "error" && !/Failed to load resource/.test(m.text())) page.complaints.push(m.text()); });
  return page;
}

export const password = "correct horse 7";

// firstLogin makes the first user, with the set-up link of the daemon.
export async function firstLogin(page, link = facts.setup) {
  await page.goto(link);
  await page.getByLabel("Password", { exact: true }).fill(password);
  await page.getByLabel("Repeat the password").fill(password);
  await page.getByRole("button", { name: "Create user" }).click();
  await sees(page, ".who", "admin");
}

// login logs in as an existing user.
export async function login(page, name) {
  await page.goto("/login");
  await page.getByLabel("Name").fill(name);
  await page.getByLabel("Password").fill(password);
  await page.getByRole("button", { name: "Log in" }).click();
  await sees(page, ".who", name);
}

// uniqueIDs complains of an ID that occurs twice, because a live update would replace the wrong element.
async function uniqueIDs(page, complaints) {
  const ids = await page.evaluate(() => [...document.querySelectorAll("[id]")].map((e) => e.getAttribute("id"))).catch(() => []); // it may be navigating
  const twice = ids.filter((id, i) => ids.indexOf(id) < i);
  if (twice.length) complaints.push(`${page.url()} has these IDs twice: ${twice}`);
}

// step runs one user action and its checks. After a failure, the remaining steps are skipped.
export async function step(name, page, body) {
  const began = Date.now();
  let error;
  try {
    await body();
    await reportOffers(page);
    if (page) await uniqueIDs(page, page.complaints);
    if (page?.complaints.length) error = "the page complained: " + page.complaints.join("; ");
  } catch (e) {
    error = String(e.message || e);
  }
  await page?.evaluate(() => scrollTo({ top: 0, behavior: "instant" })).catch(() => {}); // the header is sticky
  const file = `${facts.shots}/${name.replaceAll(/[^a-z0-9]+/gi, "-")}.png`;
  await page?.screenshot({ path: file, fullPage: true }).catch(() => {});
  say({ step: name, seconds: (Date.now() - began) / 1000, ...(error && { error }) });
  if (error) {
    failed = true;
    throw new Error(error);
  }
}

// accessible checks the page with axe in both colour schemes, and looks for horizontally clipped text.
export async function accessible(page, what) {
  await page.evaluate(() => scrollTo({ top: 0, behavior: "instant" }));
  if (!await page.evaluate(() => "axe" in window)) await page.evaluate((source) => { (0, eval)(source); }, axe);
  for (const [colorScheme, rules] of [["light", {}], ["dark", { runOnly: ["color-contrast", "link-in-text-block"] }]]) { // the schemes differ only in their colours
    await page.emulateMedia({ colorScheme });
    const found = await page.evaluate(async (rules) => {
      const r = await axe.run(document, { resultTypes: ["violations"], ...rules });
      return r.violations.filter((v) => ["serious", "critical"].includes(v.impact)).map((v) => `${v.id}: ${v.nodes.map((n) => n.target.join(" ") + " " + (n.failureSummary || "")).slice(0, 3).join(" | ")}`);
    }, rules);
    if (found.length) throw new Error(`${what}, ${colorScheme}: ${found.join("\n")}`);
    await page.screenshot({ path: `${facts.shots}/${what.replaceAll(/[^a-z0-9]+/gi, "-")}-${colorScheme}.png`, fullPage: true });
  }
  await page.emulateMedia({ colorScheme: "light" });
  const size = page.viewportSize();
  await page.setViewportSize({ width: 390, height: 844 });
  const fits = () => innerWidth === 390 && document.documentElement.scrollWidth <= innerWidth;
  const deadline = Date.now() + patience / 2;
  while (!await page.evaluate(fits) && Date.now() < deadline) await page.waitForTimeout(50); // the charts follow the resize a moment later
  const over = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
  const cut = await page.evaluate(() => [...document.querySelectorAll(".scroll")].filter((e) => e.scrollWidth > e.clientWidth + 1).map((e) => e.getAttribute("aria-label")));
  await page.screenshot({ path: `${facts.shots}/${what.replaceAll(/[^a-z0-9]+/gi, "-")}-phone.png`, fullPage: true });
  await page.setViewportSize(size);
  if (cut.length) throw new Error(`${what}: on a phone these tables are cut off: ${cut.join(", ")}`);
  if (over > 0) throw new Error(`${what}: wider than a phone by ${over} pixels`);
}

// plain checks that a page of a site with only machines shows no internals. Closed details, commands and paths may have them,
// and a node that protects nothing yet may offer to create a volume.
export async function plain(page) {
  let text = await page.locator("body").innerText();
  for (const code of await page.locator("pre, code, .card.next:has(#source-0)").allInnerTexts()) text = text.replace(code, "");
  const found = text.match(/.*(?<![\w/])([Gg]roups?|[Vv]olumes?|epochs?|[Pp]oint \d+(?![:-])|[A-Z][a-z]+([A-Z][a-z]+)+|[a-z]+_[a-z_]+)\b.*/g);
  if (found) page.complaints.push(`${page.url()} shows internals: ${found.join(" | ")}`);
}

// named checks that a page of a site with only volumes calls everything by the name that its user knows, also in commands and closed details.
// Only the pages that protect a machine, the list of alert rules, and links to the manual may speak of machines.
export async function named(page, complaints = page.complaints) {
  const text = await page.evaluate(() => {
    const body = document.body.cloneNode(true);
    for (const exempt of body.querySelectorAll('[aria-label="Rules"], a[href^="/manual/"]')) exempt.remove();
    for (const element of body.querySelectorAll("*")) element.prepend(element.matches("li, td, th, h1, h2, p") ? "\n" : "", element.ariaLabel ? element.ariaLabel + "\n" : "");
    return body.textContent;
  });
  const path = new URL(page.url()).pathname;
  if (path === "/audit") return; // it shows the calls as they were made
  const jobKind = /\b(verify|repair|diff|import|export|move|fill|find|failover|assemble)[A-Z][a-z]+\b/;
  const internals = [/\w-main\b/, /([Gg]roup|weir .*) [0-9a-f]{8}-[0-9a-f]{4}-/, jobKind];
  if (!/^\/(machines|protect|enroll)/.test(path)) internals.push(/\bmachines?\b/i);
  const found = text.split("\n").filter((line) => internals.some((internal) => internal.test(line)));
  if (found.length) complaints.push(`${page.url()} shows internals: ${found.join(" | ")}`);
}

// allPlain checks every page that a user reaches without opening the details or the manual.
export async function allPlain(page, check = plain) {
  const start = page.url(), pages = new Map([["/", new URL("/", start).href]]);
  for (const address of pages.values()) {
    await page.goto(address);
    await check(page);
    const links = await page.locator(":is(header, main) a:not([download])").evaluateAll((all) =>
      all.filter((a) => a.checkVisibility() && a.origin === location.origin && !a.text.startsWith("Details")).map((a) => [a.pathname, a.href]));
    for (const [path, href] of links) if (!pages.has(path) && !/^\/(api|manual)\b/.test(path)) pages.set(path, href);
  }
  await page.goto(start);
}

// sees waits until an element shows a text.
export async function sees(page, place, text) {
  const l = page.locator(place).filter({ hasText: text }).first();
  await l.waitFor({ timeout: patience }).catch(async () => {
    const now = await page.locator(place).first().innerText({ timeout: 1000 }).catch(() => "nothing");
    throw new Error(`${place} does not show ${text}, but: ${now.slice(0, 500)}`);
  });
  await page.waitForLoadState(); // a form needs the scripts, which run after its text is shown
  await reportOffers(page);
  return l;
}

// run starts a program that ends with the scenario. Its promise resolves to the exit status.
export function run(program, ...args) {
  const child = spawn(program, args, { stdio: ["ignore", "pipe", "pipe"] });
  let out = "";
  child.stdout.on("data", (d) => { out += d; });
  child.stderr.on("data", (d) => { out += d; });
  children.add(child);
  const done = new Promise((resolve) => child.on("close", (code) => { children.delete(child); resolve({ code, out }); }));
  return { child, done };
}

// setHidden hides or shows the tab of a page, which a browser without a screen never does by itself.
export const setHidden = (page, hidden) => page.evaluate((hidden) => {
  Object.defineProperty(document, "hidden", { value: hidden, configurable: true });
  document.dispatchEvent(new Event("visibilitychange"));
}, hidden);

// differenceToReload returns the first place at which a page differs from the same page loaded again, or "". It leaves out what only
// scripts add, and the choices in a form, which stay while it is filled in. Counts must be the same, but times and measurements count
// as equal, because they keep changing.
const differenceToReload = (page) => page.evaluate(async () => {
  const measurement = /\d\d:\d\d(:\d\d)?|\d+\.\d+(?![\d\s]*[a-zA-Z%µ])|(\d[\d.,]*\s?(([KMGT]i)?B|[kMG]?bit|[mµ]?s|min|m|h|%|(second|minute|hour|day|month|year)s?)(?![a-z]))+/g;
  const wordsOf = (root) => {
    const main = root.getElementById("main").cloneNode(true);
    for (const added of main.querySelectorAll(".outcome, .uplot, option, .choices")) added.remove();
    for (const element of main.querySelectorAll("*")) element.append(" ");
    const forms = [...main.querySelectorAll("[data-call], a[href]")].map((e) => e.dataset.call ?? e.getAttribute("href"));
    return [main.textContent, ...forms].join(" ").replaceAll(measurement, "0").replaceAll(/\s+/g, " ");
  };
  const reloaded = wordsOf(await Weir.fetchFresh()), live = wordsOf(document);
  if (live === reloaded) return "";
  let same = 0;
  while (live[same] === reloaded[same]) same++;
  const around = (text) => text.slice(Math.max(same - 60, 0), same + 200);
  return `shows “${around(live)}”, but after a reload “${around(reloaded)}”`;
});

// equalsReload waits until a live page has the same content as a reloaded one.
export async function equalsReload(page) {
  const deadline = Date.now() + patience / 4;
  for (let difference; (difference = await differenceToReload(page));) {
    if (Date.now() > deadline) throw new Error(`${page.url()} ${difference}`);
    await page.waitForTimeout(300);
  }
}

// watch opens pages in hidden tabs beside a page. It returns a function that shows each in turn, compares it with a reloaded one,
// and passes it to check.
export async function watch(beside, paths, check) {
  const tabs = [];
  for (const path of paths) {
    const tab = await beside.context().newPage();
    tab.on("pageerror", (e) => beside.complaints.push(e.message));
    await tab.goto(path);
    await setHidden(tab, true);
    tabs.push(tab);
  }

  const compare = async (tab) => {
    await setHidden(tab, false);
    await equalsReload(tab);
    await uniqueIDs(tab, beside.complaints);
    await check(tab);
    await setHidden(tab, true);
  };
  const together = 3; // each visible tab keeps one of the browser's six connections to a server
  return async () => {
    for (let i = 0; i < tabs.length; i += together) await Promise.all(tabs.slice(i, i + together).map(compare));
  };
}
