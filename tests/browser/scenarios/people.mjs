// Roles and their permissions, keyboard navigation, and the accessibility of every page.
import { scenario, open, step, sees, accessible, firstLogin, login, password } from "./lib.mjs";

// tabTo presses Tab until the focus is on the element with the given text or label, as a keyboard user would.
async function tabTo(page, text, most = 60) {
  for (let i = 0; i < most; i++) {
    await page.keyboard.press("Tab");
    const at = await page.evaluate(() => {
      const e = document.activeElement;
      const s = getComputedStyle(e);
      return { text: (e.getAttribute("aria-label") || e.innerText || e.labels?.[0]?.innerText || "").trim(), seen: s.outlineStyle !== "none" && parseFloat(s.outlineWidth) > 0 };
    });
    if (at.text.startsWith(text)) {
      if (!at.seen) throw new Error(`the focus on “${text}” cannot be seen`);
      return;
    }
  }
  throw new Error(`“${text}” is not reached by keyboard`);
}

await scenario(async () => {
  const page = await open();
  await step("first login", page, async () => firstLogin(page));

  await step("by keyboard alone: make a volume and protect it", page, async () => {
    await page.goto("/");
    await tabTo(page, "Skip to the content");
    await page.keyboard.press("Enter");
    await page.goto("/");
    await tabTo(page, "Volumes");
    await page.keyboard.press("Enter");
    await sees(page, "h1", "Volumes");
    await tabTo(page, "Name");
    await page.keyboard.type("keys");
    await tabTo(page, "Size");
    await page.keyboard.press("Control+A");
    await page.keyboard.type("32 MiB");
    await page.keyboard.press("Enter");
    await page.waitForURL("**/volumes/keys");
    await tabTo(page, "Windows");
    await page.keyboard.press("Enter");
    await sees(page, "#attach-windows", "Connect-IscsiTarget");
    await page.goto("/groups/keys");
    await tabTo(page, "Snapshot name");
    await page.keyboard.type("by-keyboard");
    await page.keyboard.press("Enter");
    await sees(page, "#points", "by-keyboard");
    await tabTo(page, "by-keyboard");
    await page.keyboard.press("Enter");
    await sees(page, "h1", "Snapshot by-keyboard");
  });

  await step("every page that no other scenario looks at is accessible", page, async () => {
    for (const path of ["/groups", "/cluster", "/migrations", "/groups/keys/migration", "/jobs", "/events", "/audit", "/settings", "/volumes/none"]) {
      await page.goto(path);
      await page.locator("h1").waitFor({ state: "attached" });
      await accessible(page, "all" + path);
    }
  });

  await step("long work continues by itself and is seen among the jobs", page, async () => {
    await page.goto("/cluster");
    await page.getByRole("button", { name: "Verify all" }).click();
    await sees(page, "[role=status]", "The verification has finished");
    await page.getByRole("link", { name: "Jobs" }).click();
    await sees(page, "#jobs", "verify");
    await sees(page, "#jobs", "done");
  });

  await step("set a sensitivity and a retention rule", page, async () => {
    await page.goto("/settings");
    await page.getByLabel("keys", { exact: true }).selectOption("thorough");
    await page.getByRole("button", { name: "Set sensitivity of keys" }).click();
    await sees(page, "[role=status]", "next epoch");
    await sees(page, "main", "keys: now thorough"); // without a reload
    await page.getByLabel("newest", { exact: true }).fill("9");
    await page.getByRole("button", { name: "Set the rule" }).click();
    await sees(page, "[role=status]", "The rule is set");
    await page.reload();
    if (await page.getByLabel("newest", { exact: true }).inputValue() !== "9") throw new Error("the rule is not kept");
    if (await page.getByLabel("keys", { exact: true }).inputValue() !== "thorough") throw new Error("the sensitivity is not kept");
  });

  await step("learn the room of a lock, and set it", page, async () => {
    const ask = async (answer) => {
      await page.getByRole("button", { name: "Request lock" }).click();
      await sees(page, "dialog[open] pre", answer);
      await page.getByRole("button", { name: "Close" }).click();
    };
    await page.getByLabel("Days of the lock").fill("7");
    await ask("least quota");
    await sees(page, "main", "Now: no lock");
    await page.getByLabel("Quota for the lock").fill("1 GiB");
    await page.getByLabel("Only estimate the space").uncheck();
    await ask("a lock of 7 days");
    await sees(page, "main", "Now: a lock of 7 days");
    await sees(page, "main", "Points reach back to");
  });

  await step("an admin adds people", page, async () => {
    for (const [name, role] of [["eve", "viewer"], ["olga", "operator"]]) {
      await page.goto("/settings");
      await page.getByLabel("User name").fill(name);
      await page.locator("#urole").selectOption(role);
      await page.getByLabel("First password").fill(password);
      await page.getByRole("button", { name: "Add", exact: true }).click();
      await sees(page, "#users tr", name);
    }
  });

  await step("an admin gives another role, and removes", page, async () => {
    await page.goto("/settings");
    await page.getByLabel("User name").fill("gone");
    await page.getByLabel("First password").fill(password);
    await page.getByRole("button", { name: "Add", exact: true }).click();
    await page.getByText("Change gone").click();
    await page.locator("#r-gone").selectOption("operator");
    await page.getByRole("button", { name: "Set the role" }).and(page.locator("#u-gone button")).click();
    await sees(page, "#users tr", /gone\s*operator/);
    await page.getByRole("button", { name: "Remove gone" }).click();
    await page.locator("#users tr", { hasText: "gone" }).waitFor({ state: "detached" });
  });

  const eve = await open();
  await step("a viewer looks and changes nothing", eve, async () => {
    await login(eve, "eve");
    for (const path of ["/volumes", "/volumes/keys", "/groups/keys", "/groups/keys/restore", "/groups/keys/points/by-keyboard", "/settings", "/cluster", "/groups/keys/migration"]) {
      await eve.goto(path);
      await eve.locator("h1").waitFor({ state: "attached" });
      if (await eve.locator("form[data-call]").count()) throw new Error(`${path} offers a change to a viewer`);
    }
    await eve.goto("/groups/keys/files?point=by-keyboard&volume=keys");
    await sees(eve, "main", "role operator");
    const status = await eve.evaluate(async () => {
      const csrf = document.querySelector('meta[name="csrf"]').content;
      const ask = (method, path, body) => fetch("/api/v1" + path, { method, headers: { "X-CSRF-Token": csrf, "Content-Type": "application/json" }, body }).then((r) => r.status);
      return [await ask("POST", "/volumes", '{"name":"x","size":4096}'), await ask("DELETE", "/volumes/keys"), await ask("GET", "/groups/keys/snapshots/by-keyboard/file?volume=keys&path=/x"), await ask("GET", "/audit")];
    });
    if (status.some((s) => s !== 403)) throw new Error("a viewer is answered " + status);
  });

  const olga = await open();
  await step("an operator changes volumes and not people", olga, async () => {
    await login(olga, "olga");
    await olga.goto("/settings");
    if (await olga.getByText("Add a user").count()) throw new Error("an operator is offered to add people");
    await olga.goto("/audit");
    await sees(olga, "main", "role admin");
    await olga.goto("/volumes/keys");
    await olga.getByText("Volume settings").click();
    await olga.getByText("Delete this volume").click();
    await olga.getByLabel("to confirm").fill("keys");
    await olga.getByRole("button", { name: "Delete volume" }).click();
    await olga.waitForURL("**/volumes");
  });

  await step("without the token of the page nothing is changed", olga, async () => {
    const status = await olga.evaluate(() => fetch("/api/v1/volumes", { method: "POST", headers: { "Content-Type": "application/json" }, body: '{"name":"x","size":4096}' }).then((r) => r.status));
    if (status !== 403 && status !== 401) throw new Error("a call without the CSRF token is answered " + status);
  });

  await step("log out", olga, async () => {
    await olga.getByRole("button", { name: "Log out" }).click();
    await olga.waitForURL("**/login**");
    await olga.goto("/volumes");
    await olga.waitForURL("**/login**");
    await accessible(olga, "login");
  });

  await step("the audit log says who did what", page, async () => {
    await page.goto("/audit");
    await sees(page, "main tr", /olga.*deleteVolume/s);
    await sees(page, "main tr", /admin.*createUser/s);
  });
});
