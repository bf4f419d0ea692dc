// The home site is lost with the CHAP secret, and then the gateway that serves its volumes is lost too.
import { scenario, open, step, sees, accessible, allPlain, named, ask, firstLogin, password, run, facts } from "./lib.mjs";

await scenario(async () => {
  const page = await open();
  const press = (name) => page.getByRole("button", { name }).click();
  const follow = (name) => page.getByRole("link", { name }).first().click();
  const logIn = async () => {
    await page.getByLabel("Name").fill("admin");
    await page.getByLabel("Password").fill(password);
    await press("Log in");
    await sees(page, ".who", "admin");
  };
  const io = async (uri, secret, command) => {
    const { code, out } = await run("qemu-io", "-f", "raw", uri.replace("://", `://db%${secret}@`), "-c", command).done;
    if (code !== 0) throw new Error(out);
  };
  // oneName checks that the pages of a daemon call the served group by its name at home.
  const oneName = async (base) => {
    await page.goto(new URL("/", base).href);
    await sees(page, "main", "gw1/main");
    await sees(page, "nav li:first-child", "Storage");
    await allPlain(page, named);
  };
  let secret;

  await step("the node's first page shows what hosts have changed", page, async () => {
    for (const link of [facts.homeSetup, facts.standbySetup, facts.setup]) await firstLogin(page, link);
    await sees(page, "#node-day", /Hosts changed 1.0 MiB.*Large changes\D*1.0 MiB.*History.*Capacity/s);
    await accessible(page, "node-day");
  });

  await step("the failover names the volumes", page, async () => {
    await ask("lose the home");
    await follow("See what a failover would lose");
    await sees(page, "label.check:visible", /gw1\/main volumes (db and files|files and db)/);
    await accessible(page, "failover");
    await page.getByRole("region", { name: "Serve the volumes of gw1" }).getByLabel("to confirm").fill("gw1");
    const point = page.getByRole("textbox", { name: "Recovery point" });
    await point.fill("1 Jan 2001 14:00");
    await press("Fail over and serve");
    await sees(page, ".outcome.bad", /no point is as old as 2001/i);
    await point.fill("");
    await press("Fail over and serve");
    await sees(page, "main", "Attach volume db");
  });

  await step("the first page says what is failed over", page, async () => {
    await page.goto("/");
    await sees(page, "#health", /Group gw1\/main is failed over to this site.*Fail back/s);
    await accessible(page, "first-page");
    await follow("Fail back");
    await sees(page, "h1", "Fail back group gw1/main");
    await accessible(page, "failback");
    await oneName(facts.base);
  });

  await step("a host attaches with a new secret", page, async () => {
    await page.goto("/");
    await follow("Show how to attach hosts");
    await page.locator("summary", { hasText: "Linux over iSCSI" }).first().click();
    await sees(page, "details[open] pre", "mount_volume");
    await accessible(page, "steps");
    await follow("Set a new secret on gw2");
    await page.waitForURL((url) => url.origin !== facts.base);
    await page.locator("#new-secret, [name=password]").first().waitFor();
    if (!await page.locator("#new-secret").count()) await logIn();
    await page.getByLabel("I do not have the secret").check();
    await accessible(page, "new-secret");
    await press("Set a new secret");
    const steps = await (await sees(page, "#attach-linux-iscsi", "> db.secret")).textContent();
    const [, target, portal] = /-T (\S+) -p (\S+) --login/.exec(steps);
    [, secret] = /echo (\w{16}) > db.secret/.exec(steps);
    await io(`iscsi://${portal}/${target}/0`, secret, "write -P 9 0 64k");
  });

  await step("the serving gateway calls the group as the node does", page, async () => {
    await oneName(facts.standbySetup);
    await accessible(page, "served-group");
  });

  await step("the home takes the volumes back without the serving gateway", page, async () => {
    await ask("lose the serving gateway, and start the home");
    await page.goto(new URL("/login", facts.homeSetup).href);
    await logIn();
    await follow("Bring its volumes home");
    await sees(page, "h1", "Fail back group gw1/main");
    await page.getByText("If gateway gw2 is lost").click();
    while (!await page.locator("#lost-confirm").count()) { // a gateway counts as lost after 15 seconds
      await Promise.all([page.waitForEvent("load"), press("Review what would be lost")]);
      await page.waitForTimeout(1000);
    }
    await page.locator("#lost-confirm").fill("gw2");
    await accessible(page, "lost");
    await press("Fail back without gw2");
    await sees(page, "dialog", "weir group delete");
  });

  await step("they have the write and the new secret", page, async () => {
    await follow("Show the progress");
    await sees(page, ".course", /Committed.*the newest point/s);
    await ask("wait for the volumes at home");
    const { attach } = await page.evaluate(() => fetch("/api/v1/volumes/db").then((r) => r.json()));
    await io(attach.iscsi, secret, "read -P 9 0 64k");
  });
});
