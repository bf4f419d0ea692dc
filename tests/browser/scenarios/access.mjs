// Access control: API tokens at the admin port, and a volume's access rules for NBD and iSCSI.
import { createServer } from "node:http";
import { scenario, open, step, sees, accessible, firstLogin, run, facts } from "./lib.mjs";

// asks calls the API as a program with a token would.
const asks = (token, path) => fetch(facts.base + "/api/v1" + path, { headers: { Authorization: "Bearer " + token } }).then((r) => r.status);
const attaches = async (program, ...args) => (await run(program, ...args).done).code === 0;
const overNBD = () => attaches("nbdinfo", `nbd://${facts.nbd}/vm1`);
const overISCSI = (login = "") => attaches("iscsi-inq", `iscsi://${login}${facts.iscsi}/iqn.2026-11.io.weir:vm1/0`);

await scenario(async () => {
  const page = await open();
  await step("first login", page, async () => firstLogin(page));

  let token;
  await step("make a token, whose secret is shown once", page, async () => {
    await page.goto("/settings");
    await sees(page, "#tokens", "No token yet");
    await page.getByLabel("Purpose").fill("nightly");
    await page.getByRole("button", { name: "Create token" }).click();
    token = await (await sees(page, "dialog[open] pre", "weir_")).innerText();
    await accessible(page, "token-made");
    if (await asks(token, "/status") !== 200) throw new Error("the token that is shown is not good");
    if (await asks(token, "/users") !== 403) throw new Error("a token of a viewer may see the users");
    await page.getByRole("button", { name: "Close" }).click();
    await page.locator("dialog[open]").waitFor({ state: "detached" });
    await sees(page, "#tokens tr", /nightly\s*viewer\s*admin/);
    if ((await page.content()).includes(token)) throw new Error("the secret is still in the page");
  });

  await step("a name that is taken is told at its field", page, async () => {
    await page.getByLabel("Purpose").fill("nightly");
    await page.getByRole("button", { name: "Create token" }).click();
    await sees(page, "p:has(#tname) [role=alert]", "exists");
    if (await page.evaluate(() => document.activeElement.id) !== "tname") throw new Error("the focus is not on the field that is wrong");
  });

  await step("revoke it", page, async () => {
    await page.getByText("Revoke nightly").click();
    await page.getByRole("button", { name: "Revoke it" }).click();
    await sees(page, "#tokens", "No token yet");
    if (await asks(token, "/status") !== 401) throw new Error("a revoked token is still good");
  });

  await step("one form adds an alert receiver, if it accepts the test message", page, async () => {
    let accepted = 0;
    const hook = createServer((request, answer) => {
      const right = request.url === "/right";
      if (right) accepted++;
      answer.writeHead(right ? 200 : 404).end();
    });
    await new Promise((listening) => hook.listen(0, "127.0.0.1", listening));
    const add = async (path) => {
      await page.getByLabel("Webhook address").fill(`http://127.0.0.1:${hook.address().port}${path}`);
      await page.getByRole("button", { name: "Test and save receiver" }).click();
    };
    try {
      await add("/wrong");
      await sees(page, "form [role=alert]", "was not added");
      await add("/right");
      await sees(page, "#alerts", "Alerts are sent to: webhook http://127.0.0.1");
      if (accepted !== 1) throw new Error(`the webhook got ${accepted} messages`);
      await accessible(page, "alert-receiver");
      await page.getByRole("button", { name: "Remove receiver" }).click();
      await sees(page, "#alerts", "Nobody is notified");
    } finally {
      hook.close();
    }
  });

  const change = async (fields) => {
    await page.goto("/volumes/vm1?open=access");
    await page.getByText("Edit access rules").click();
    for (const [label, text] of Object.entries(fields)) await page.getByLabel(label, { exact: true }).fill(text);
  };
  const set = () => page.getByRole("button", { name: "Save access rules" }).click();

  await step("at first only privileged clients may attach the volume", page, async () => {
    await page.goto("/volumes/vm1?open=access");
    await sees(page, "#access", "privileged clients on this computer");
    if (!await overNBD() || !await overISCSI()) throw new Error("a volume without rules lets nobody in");
  });

  await step("an address that is none is told at its field", page, async () => {
    await change({ "Addresses and networks": "10.0.0.300", "Initiators": "iqn.1993-08.org.debian:01:web" });
    await accessible(page, "access-form");
    await set();
    await sees(page, "p:has(#a-hosts) [role=alert]", "want an address");
    await accessible(page, "access-wrong");
  });

  await step("only another network may attach it", page, async () => {
    await change({ "Addresses and networks": "10.1.0.0/16\n10.2.0.9,ro" });
    await set();
    await sees(page, "#access", "host 10.1.0.0/16");
    await sees(page, "#access", "host 10.2.0.9, to read");
    if (await overNBD() || await overISCSI()) throw new Error("a host that the rules do not name gets in");
  });

  await step("only a CHAP user may attach it, so NBD is closed to hosts", page, async () => {
    await change({ "Addresses and networks": "", "New user": "web", "Secret": "a-secret-of-web" });
    await set();
    await sees(page, "#access", "CHAP user web");
    await sees(page, "#access", "NBD is open only to privileged clients");
    if (await overISCSI()) throw new Error("somebody gets in without the secret");
    if (!await overISCSI("web%a-secret-of-web@")) throw new Error("the user does not get in");
  });

  await step("adding a network to CHAP does not open NBD", page, async () => {
    await change({ "Addresses and networks": "127.0.0.0/8" });
    await set();
    await sees(page, "#access", "host 127.0.0.0/8");
    await sees(page, "#access", "NBD is open only to privileged clients");
  });

  await step("rules that somebody has changed meanwhile are not overwritten", page, async () => {
    const other = await page.context().newPage();
    await change({ "Initiators": "iqn.1993-08.org.debian:01:web" });
    await other.goto("/volumes/vm1?open=access");
    await other.getByText("Edit access rules").click();
    await other.getByLabel("User", { exact: true }).fill("");
    await other.getByLabel("Addresses and networks", { exact: true }).fill("");
    await other.getByRole("button", { name: "Save access rules" }).click();
    await sees(other, "#access", "privileged clients on this computer");
    await other.close();
    await set();
    await sees(page, "[role=alert]", "in the meantime");
    if (!await overNBD()) throw new Error("a volume without rules lets nobody in");
  });

  await step("the audit log has the changes and no secret", page, async () => {
    await page.goto("/audit");
    await sees(page, "main tr", /admin.*createToken/s);
    await sees(page, "main tr", /admin.*setAccess/s);
    const text = await page.content();
    if (text.includes(token) || text.includes("a-secret-of-web")) throw new Error("the audit log shows a secret");
  });
});
