// The loss and return of a site, by the main button of each page. Every page is photographed before its button is pressed.
import { readFileSync } from "node:fs";
import { scenario, open, step, sees, accessible, plain, ask, password, facts } from "./lib.mjs";

await scenario(async () => {
  const page = await open();
  const mainButtons = page.locator("main :is(button, .button):not(.quiet, .plain):visible");
  let photos = 0;
  const photograph = (name) => page.screenshot({ path: `${facts.shots}/${String(++photos).padStart(2, "0")}-${name.replaceAll(/\W+/g, "-")}.png`, fullPage: true });

  // press waits for the page's only main button, types the word that the page asks for, and presses the button.
  async function press(name) {
    const button = mainButtons.filter({ hasText: name });
    await button.or(page.locator(".outcome.bad")).first().waitFor();
    const offered = await mainButtons.allInnerTexts();
    if (offered.length !== 1 || !offered[0].includes(name)) throw new Error(`want ${name}, but the main buttons are: ${offered}`);
    await page.waitForLoadState();
    await plain(page);
    await photograph(name);
    for (const field of await page.locator("[data-confirm]:visible").all()) await field.fill(await field.getAttribute("data-confirm"));
    await button.click();
  }

  async function signIn() {
    await page.getByLabel("Password").fill(password);
    await page.getByLabel("Name").fill("admin");
    await press("Log in");
  }

  // keepsInput checks that a new stream of updates does not empty a field, even if a password manager has marked it.
  async function keepsInput(field) {
    await field.fill("typed");
    await page.waitForLoadState();
    await field.evaluate((input) => new Promise((updated) => {
      input.dataset.marked = "";
      window.EventSource = class extends EventSource {
        constructor(address) {
          super(address);
          this.addEventListener("parts", () => setTimeout(updated));
        }
      };
      for (const name of ["pagehide", "pageshow"]) dispatchEvent(new Event(name));
    }));
    if (await field.inputValue() !== "typed") throw new Error("an update has emptied the form");
  }

  const followMail = () => page.goto(/https?:\/\/\S+/.exec(readFileSync(facts.mail, "utf8"))[0]);

  // firstPage checks that the first page states a situation, and that no banner says anything else.
  async function firstPage(text) {
    await page.goto("/");
    await sees(page, ".situation h2", text);
    await page.locator("#health > .health").nth(1).waitFor({ state: "detached" });
  }

  await step("the VMs of both hosts are protected", page, async () => {
    for (const link of facts.setups) {
      await page.goto(link);
      for (const field of await page.locator("[type=password]").all()) await field.fill(password);
      await page.getByRole("button").click();
      await sees(page, ".who", "admin");
    }
    await press("Protect machines");
    for (const host of ["kvm1", "kvm2"]) {
      await press(`Select VMs on ${host}`);
      await press("Start protection");
      await press("Back to");
    }
    await press("Continue");
  });

  await step("a plan is made in the form", page, async () => {
    await sees(page, ".situation h2", "3 machines are protected");
    await press("Create a plan");
    await page.getByLabel("Step of db").selectOption("Step 1");
    await page.getByLabel("Step of all other machines").selectOption("Step 3");
    await page.getByLabel("Connect lan to").fill("br20");
    await accessible(page, "plan form");
    await press("Save plan");
  });

  await step("the plan is drilled", page, async () => {
    await press("Run a drill");
    await press("Run drill");
    await sees(page, "#latest .cardhead", /Drill.*powered on/s);
    await photograph("drill report");
    await firstPage("3 machines are protected.");
    const card = await page.locator(".card", { has: page.locator("#machines") }).boundingBox();
    await page.screenshot({ path: `${facts.shots}/manual.png`, clip: { x: 0, y: 0, width: page.viewportSize().width, height: card.y + card.height + 14 } });
  });

  await step("both hosts are lost", page, async () => {
    await ask("cut the power");
    await firstPage("Hosts kvm1 and kvm2 are unreachable");
    await accessible(page, "site lost");
    await press("Fail over");
    await page.getByRole("link", { name: "Change the selection" }).click();
    await page.waitForLoadState();
    await page.getByLabel("All of host kvm2").click();
    await press("Review failover");
    await sees(page, "#review", /1 machine will start.*Not affected: web/s);
  });

  await step("the link in the mail leads to the failover", page, async () => {
    await page.context().clearCookies();
    await followMail();
    await signIn();
    for (const row of [/db.*Starts in step 1.*lan on br20/s, /web.*Starts in step 2.*dmz/s, /template.*Stays off/s]) await sees(page, "#review tr", row);
    await accessible(page, "failover review");
    await press("Fail over 3 machines");
    await sees(page, ".situation h2", "The failover has finished");
    await photograph("failover report");
    await ask("check the failover");
    await firstPage("3 machines are at the standby site");
  });

  await step("the hosts return", page, async () => {
    await ask("restore the power");
    await firstPage("Hosts kvm1 and kvm2 are online");
    if (await page.locator("#h-unprotected").count()) throw new Error("the outdated VMs are offered for protection");
    await press("Fail back");
    await press("Start failback");
  });

  await step("each host authorizes the failback", page, async () => {
    for (const host of ["kvm1", "kvm2"]) {
      await press(`Authorize on ${host}`);
      await signIn();
      await keepsInput(page.locator("#authorize-confirm"));
      await press("Authorize failback");
      await press("Back to");
    }
    await sees(page, "#progress .word", "done");
  });

  await step("the site is as before", page, async () => {
    await ask("check the failback");
    await firstPage("3 machines are protected.");
  });

  await step("saving the form keeps the plan", page, async () => {
    await page.goto("/recovery/site");
    const before = await page.locator("#plan-file").textContent();
    await page.getByRole("link", { name: "Edit plan" }).click();
    await press("Save plan");
    const after = await page.locator("#plan-file").textContent();
    if (after !== before) throw new Error(`the plan was\n${before}\nand is\n${after}`);
  });

  await step("one machine is moved", page, async () => {
    await page.getByRole("link", { name: "Planned move" }).click();
    await page.waitForLoadState();
    for (const host of ["kvm1", "kvm2"]) await page.getByLabel(`All of host ${host}`).click();
    await press("Move machines");
    await sees(page, ".outcome.bad", "Select at least one");
    await page.getByRole("checkbox", { name: "db" }).check();
    await press("Move machines");
    await sees(page, "#latest .cardhead", /Move.*powered on/s);
    await ask("check the move");
    await firstPage("Machine db was moved to the standby site");
  });
});
