// One form creates a usable volume. A host writes to it, it is migrated, and the migration is closed.
import { readFileSync, readdirSync } from "node:fs";
import { scenario, firstLogin, open, step, sees, accessible, ask, run, facts } from "./lib.mjs";

await scenario(async () => {
  const page = await open();
  const press = (name) => page.getByRole("button", { name }).click();
  const follow = (name) => page.getByRole("link", { name, exact: true }).click();
  const status = () => page.evaluate(() => fetch("/api/v1/status").then((r) => r.json()));
  const refused = async (place, reason) => {
    await press("Create volume");
    await sees(page, place + " [role=alert]", reason);
    const { volumes, groups, disks } = await status();
    if (volumes.length || disks.length || groups.length !== 1) throw new Error("something was left: " + JSON.stringify({ volumes, groups, disks }));
  };

  await step("bad input creates nothing", page, async () => {
    await firstLogin(page);
    await page.goto("/volumes");
    await page.locator("#name").fill("web");
    await page.locator("#size").fill("8 MiB");
    await page.locator("#hosts").fill("10.0.0.300");
    await refused("p:has(#hosts)", "want an address");
    await accessible(page, "form");
  });

  await step("a standby disk that the node refuses leaves nothing", page, async () => {
    await page.locator("#hosts").fill("127.0.0.0/8");
    await page.locator("#standby").selectOption("p1:" + facts.unusable);
    await refused("form", "control character");
  });

  await step("one form creates a protected volume", page, async () => {
    await page.locator("#standby").selectOption("p1:" + facts.standby);
    await press("Create volume");
    await sees(page, "#state", "Protected by recovery points and a standby disk");
    await accessible(page, "new");
  });

  await step("a host gets in only with the secret in the steps", page, async () => {
    const steps = await page.locator("#attach-linux-iscsi").textContent();
    const [, secret] = /echo (\w{16}) > web.secret/.exec(steps), [, target, portal] = /-T (\S+) -p (\S+) --login/.exec(steps);
    const write = (login) => run("qemu-io", "-f", "raw", "-c", "write -P 7 0 1M", `iscsi://${login}${portal}/${target}/0`).done;
    if ((await write("")).code === 0) throw new Error("a host has written without the secret");
    const { code, out } = await write(`web%${secret}@`);
    if (code !== 0) throw new Error(out);
    await sees(page, "#classes tr", /Large changes\D*1.0 MiB/);
    const other = await page.context().newPage();
    for (const path of ["/volumes/web", "/api/v1/audit", "/api/v1/volumes/web"]) {
      await other.goto(path);
      if ((await other.content()).includes(secret)) throw new Error(path + " shows the secret");
    }
    await other.close();
  });

  await step("create a snapshot, and find it under Restore", page, async () => {
    await page.locator("#h-attach").click();
    await press("Create snapshot");
    await sees(page, ".outcome", "is created");
    await accessible(page, "written");
    await follow("Restore");
    await page.getByRole("link", { name: /^Snapshot manual-/ }).click();
    await sees(page, "#selected", /Snapshot manual-.*Revert web/s);
  });

  await step("detach the disk, and choose it again", page, async () => {
    await page.goto("/volumes/web");
    await page.locator("#h-attach").click();
    await page.locator("#h-disks").click();
    await page.locator("#detach summary").click();
    await press("Detach disk");
    await sees(page, "#disks", "has no standby disk");
    await press("Add standby disk");
    await sees(page, "#disks", "up to date");
  });

  await step("cut over", page, async () => {
    await follow("Migrate");
    await page.route("**/api/v1/groups/web/migration", (route) => route.abort(), { times: 1 });
    await press("Start migration");
    await sees(page, "#act-error", "unreachable");
    await press("Start migration");
    await page.locator("#act-error [role=alert]").waitFor({ state: "detached" });
    await sees(page, "#act", "volume web will accept no more writes");
    await page.locator("#cut").fill("web");
    await press("Cut over");
    await sees(page, "#act", "Weir has detached the disks");
    const disk = readFileSync(facts.standby + "/" + readdirSync(facts.standby).find((name) => name.endsWith(".img")));
    if (!disk.equals(Buffer.alloc(8 << 20).fill(7, 0, 1 << 20))) throw new Error("the destination lacks what the host has written");
    await sees(page, "#act", "in the console of p1");
    await ask("healthy");
  });

  await step("closing the migration leaves no problem at either site", page, async () => {
    await press("Close migration");
    await sees(page, "#where", "closed");
    await ask("healthy");
  });

  await step("the page of the migrated volume", page, async () => {
    await page.goto("/volumes/web");
    await sees(page, "#state", "Moved");
  });
});
