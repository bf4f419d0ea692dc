// The tasks of an appliance's owner, for the tests in tests/image. Each run performs one, and leaves its result in a file.
import { appendFileSync, existsSync, statSync, writeFileSync } from "node:fs";
import { scenario, open, step, sees, password, patience, facts } from "./lib.mjs";

const cookies = facts.dir + "/cookies.json";
const forms = facts.dir + "/forms"; // has one byte for each submitted form
let page;

// click also waits for the page's scripts, which an emulated appliance delivers slowly.
async function click(element) {
  await element.waitFor();
  await page.waitForLoadState();
  await element.click();
  await page.waitForLoadState();
}

const press = (name) => click(page.getByRole("button", { name }));
const follow = (name) => click(page.getByRole("link", { name }).first());
const fill = (label, text) => page.getByLabel(label, { exact: true }).fill(text);
const text = (place) => page.locator(place).textContent();
const shot = (name) => page.screenshot({ path: `${facts.shots}/${facts.number}-${name}.png`, fullPage: true });
const confirm = async (place) => page.locator(place).fill(await page.locator(place).getAttribute("data-confirm"));

// logIn fills in the login form if the page shows it, as it does after a restart.
async function logIn() {
  await page.waitForLoadState();
  if (new URL(page.url()).pathname !== "/login") return;
  await fill("Name", "admin");
  await fill("Password", password);
  await press("Log in");
  await sees(page, ".who", "admin");
  await page.waitForLoadState();
}

async function visit(path) {
  await page.goto(path);
  await logIn();
}

// awaitRestart waits until the page asks for a login by itself.
const awaitRestart = () => page.waitForURL(/\/login/, { timeout: 4 * patience });

async function fillSetup(role, name) {
  const response = await page.goto("/?token=" + facts.token);
  await page.getByRole("radio", { name: role }).check();
  await fill("Name", name);
  await page.getByLabel("Data disk").selectOption(await page.locator("option", { hasText: "GiB" }).getAttribute("value"));
  await fill("Password", password);
  await fill("Repeat the password", password);
  if (facts.join) await fill("Join token", facts.join);
  if (facts.address) {
    await page.getByText("Network: DHCP").click();
    await fill("Static address", facts.address);
  }
  return JSON.stringify(await response.securityDetails());
}

async function submitSetup() {
  await shot("form");
  await press("Set up");
  if (facts.address) { // the link would open another tab
    const link = await page.getByRole("link", { name: "Continue at" }).getAttribute("href");
    await shot("continue");
    await page.goto(link, { timeout: 3 * patience });
  }
  await page.locator("#done, [role=alert]").waitFor({ timeout: 3 * patience });
  await shot("result");
}

// openConsole must need no login, and meet the certificate of the form.
async function openConsole(certificate) {
  const [response] = await Promise.all([page.waitForNavigation(), follow("Open the console")]);
  if (JSON.stringify(await response.securityDetails()) !== certificate) throw new Error("the console has another certificate");
  await sees(page, ".who", "admin");
}

const tasks = {
  async "set up the standby site"() {
    const certificate = await fillSetup("Standby site", "standby");
    await submitSetup();
    const token = await page.getByLabel("Join token").inputValue();
    await openConsole(certificate);
    return { token };
  },

  async "set up the gateway"() {
    const certificate = await fillSetup("Gateway", "home");
    await submitSetup();
    await openConsole(certificate);
  },

  async "set up a trial"() {
    const certificate = await fillSetup("Trial", "trial");
    await sees(page, "#clock-difference", "one of the two is wrong");
    await submitSetup();
    await openConsole(certificate);
  },

  async "see that the clock is right"() {
    await visit("/system");
    const behind = Date.now() - Number(await page.locator("[data-clock]").getAttribute("data-clock"));
    if (Math.abs(behind) > 30 * 60000) throw new Error(`the clock is ${behind} ms behind`);
  },

  async "fail to join"() {
    await fillSetup("Gateway", "home");
    await submitSetup();
    await sees(page, "[role=alert]", "that the standby site is running");
    await sees(page, "#join_token", facts.join);
  },

  async "adopt the server's disk, and add a standby disk"() {
    await visit("/");
    await follow(/Create a volume/i);
    await follow("Adopt a disk");
    await page.locator("#standby").waitFor();
    // An emulated node on a busy computer can miss the page's time limit.
    const deadline = Date.now() + patience;
    while (Date.now() < deadline && (await text("main")).includes("Reload this page to try again")) await page.reload();
    await page.getByRole("radio", { name: "disk2" }).check();
    await page.locator("#name").fill("web");
    await page.locator("#standby").selectOption(await page.locator("#standby option", { hasText: "disk2" }).getAttribute("value"));
    await page.locator("#released").check();
    await shot("form");
    await press("Adopt disk");
    await page.locator("#chap-secret").waitFor();
    const steps = { secret: await text("#chap-secret"), attach: await text("#attach-linux-iscsi") };
    await shot("adopted");
    await page.locator("#state", { hasText: "Protected by recovery points and a standby disk" }).waitFor({ timeout: 4 * patience });
    return steps;
  },

  async "see that the volume is safe"() {
    await visit("/volumes/web");
    await page.locator("#state", { hasText: /would lose\s*nothing.*up to date/s }).waitFor({ timeout: 4 * patience });
    await press("Create snapshot");
    await sees(page, ".outcome", "is created");
    await sees(page, "#state", /Protected.*up to date/s);
  },

  async "fail over"() {
    await visit("/");
    await sees(page, "#health", "See what a failover would lose");
    await shot("lost");
    await follow("See what a failover would lose");
    await page.getByRole("region", { name: "Serve the volumes of home" }).getByLabel("to confirm").fill("home");
    await shot("form");
    await press("Fail over and serve");
    await sees(page, "main", "Attach volume web");
    await page.locator("summary", { hasText: "Linux over iSCSI" }).click();
    return { attach: await page.locator("details[open] pre", { hasText: "-o new" }).textContent() };
  },

  async "fail back"() {
    await visit("/");
    await shot("returned");
    await follow(/Fail back/);
    await confirm("#start-confirm");
    await shot("form");
    await press("Start failback");
    const progress = page.url();
    await follow("Authorize on home");
    await page.waitForURL((url) => url.origin !== facts.base);
    await logIn();
    await confirm("#authorize-confirm");
    await shot("authorize");
    await press("Authorize failback");
    await sees(page, "main", "Nothing more is needed");
    await visit(progress);
    await page.locator("#progress .word", { hasText: "done" }).waitFor({ timeout: 3 * patience });
  },

  async "restart"() {
    await visit("/system");
    await page.locator("#restart").getByRole("checkbox").check();
    await press("Restart appliance");
    await awaitRestart();
  },

  // ext4 takes less than 5 % of a disk.
  async "see the capacity"() {
    await visit("/system");
    await sees(page, "#capacity", "all of it is available");
    const [, usable] = /of ([\d.]+)\sGiB/.exec(await text("#capacity"));
    if (usable < 0.95 * facts.gib) throw new Error(`only ${usable} of ${facts.gib} GiB are usable`);
  },

  async "cut over"() {
    await visit("/volumes/web");
    await follow(/^Migrate$/);
    await press("Start migration");
    await confirm("#cut");
    await shot("form");
    await press("Cut over");
    await sees(page, "#act", "Weir has detached the disks");
    await shot("done");
    await press("Close migration");
    await sees(page, "#where", "closed");
  },

  async "see no alert"() {
    await visit("/");
    const get = (path) => page.evaluate((path) => fetch("/api/v1/" + path).then((r) => r.json()), path);
    for (const deadline = Date.now() + patience; ; await page.waitForTimeout(2000)) {
      const { health } = await get("status");
      const firing = (await get("alerts")).items.filter((alert) => alert.state === "firing");
      if (health.state === "ok" && firing.length === 0) return;
      if (Date.now() > deadline) throw new Error(JSON.stringify({ health, firing }));
    }
  },

  async "use the System page"() {
    await visit("/system");
    if (!(await page.getByLabel("Latest log entries").inputValue()).includes("weir")) throw new Error("the log is empty");
    for (const name of ["Download backup of Weir", "Download support bundle of Weir"]) {
      const [download] = await Promise.all([page.waitForEvent("download"), page.getByText(name).click()]);
      if (statSync(await download.path()).size < 1000) throw new Error(name + " gives an empty file");
    }
    await fill("MTU", "9000");
    await press("Save network");
    await sees(page, "#health", "has succeeded");
    await fill("Settings of Weir", "admin: 0.0.0.0:8480\nadmin_tls_cert: /absent\nadmin_tls_key: /absent\n");
    await press("Save and restart Weir");
    await awaitRestart();
    await logIn();
    await sees(page, "#health", "previous settings stay in force");
  },

  async "install an update"() {
    await visit("/system");
    await page.getByLabel("Allow a file without a trusted signature").check();
    await page.getByLabel("Update file").setInputFiles(facts.partial);
    await press("Install update");
    await page.locator("#update [role=alert]").waitFor();
    await shot("refused");
    await page.getByLabel("Update file").setInputFiles(facts.file);
    await press("Install update");
    await page.getByText("The update is installed").waitFor({ timeout: 5 * patience });
  },

  async "roll back"() {
    await visit("/system");
    await press("Roll back to");
    await sees(page, "#versions", "runs after the next");
  },
};

await scenario(async () => {
  page = await open({ ignoreHTTPSErrors: true, ...(existsSync(cookies) && { storageState: cookies }) });
  await page.exposeFunction("countForm", () => appendFileSync(forms, "."));
  await page.addInitScript(() => addEventListener("submit", () => countForm(), true));
  await step(`${facts.number} ${facts.task}`, page, async () => {
    const result = await tasks[facts.task]().finally(() => page.context().storageState({ path: cookies }));
    writeFileSync(facts.dir + "/result.json", JSON.stringify(result ?? {}));
  });
});
