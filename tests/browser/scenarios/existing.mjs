// Existing disks become volumes through the form: one is adopted, one is imported, and one that is in use is refused.
import { readFileSync } from "node:fs";
import { scenario, firstLogin, open, step, sees, accessible, ask, run, facts } from "./lib.mjs";

await scenario(async () => {
  const page = await open();
  const press = (name) => page.getByRole("button", { name }).click();
  const openForm = async (name) => {
    await page.goto("/volumes");
    await page.getByRole("link", { name }).click();
    await sees(page, ".origins [aria-current]", name);
  };
  const status = () => page.evaluate(() => fetch("/api/v1/status").then((r) => r.json()));
  const must = async (...command) => {
    const { code, out } = await run(...command).done;
    if (code !== 0) throw new Error(out);
  };

  await step("an image that is in use is refused with the reason", page, async () => {
    await firstLogin(page);
    await openForm("Adopt a disk");
    await page.locator("#source").fill(facts.busy);
    await page.locator("#name").fill("old");
    await page.locator("#chap").uncheck();
    await page.locator("#released").check();
    await press("Adopt disk");
    await sees(page, "[role=alert]", /in use by another process.*qemu-nbd/);
    await accessible(page, "adopt");
  });

  await step("an adopted image shows its first sync", page, async () => {
    await page.locator("#source").fill(facts.image);
    await press("Adopt disk");
    await sees(page, ".firstsync", /First sync of old.*of 24 MiB left/s);
    await sees(page, "#state .tiles", /A recovery would lose\s*not protected yet/);
    await must("qemu-img", "compare", "-f", "raw", "-F", "raw", facts.original, `nbd://${facts.nbd}/old`);
    await accessible(page, "first-sync");
    await ask("lift the limit");
    await page.locator(".firstsync").waitFor({ state: "detached" });
    await sees(page, "#state", "Protected by recovery points and a standby disk");
    if ((await status()).volumes[0].group !== "old") throw new Error("the volume is not in its own group");
  });

  await step("a failed import leaves no group", page, async () => {
    await openForm("Import a copy");
    await page.locator("#source").fill(`nbd://${facts.export}/absent`);
    await page.locator("#name").fill("copy");
    await page.locator("#hosts").fill("127.0.0.0/8\n10.1.0.0/16,ro");
    await press("Import volume");
    await sees(page, "[role=alert]", "absent");
    if ((await status()).groups.length !== 2) throw new Error("the new group remains");
    await accessible(page, "import");
  });

  await step("an imported export gets its own group and a secret", page, async () => {
    await page.locator("#source").fill(`nbd://${facts.export}/disk`);
    await press("Import volume");
    await page.waitForURL("**/volumes/copy");
    await sees(page, "#state", "Protected by recovery points and a standby disk");
    const volume = (await status()).volumes.find((v) => v.name === "copy");
    if (volume.group !== "copy") throw new Error("its group is " + volume.group);
    if ((await run("qemu-img", "info", volume.attach.iscsi).done).code === 0) throw new Error("it is open without a secret");
    await page.getByLabel("I do not have the secret").check();
    await press("Set a new secret");
    const secret = await (await sees(page, "#chap-secret", /\w{16}/)).textContent();
    await must("qemu-img", "compare", "-f", "raw", "-F", "raw", facts.original, volume.attach.iscsi.replace("://", `://copy%${secret}@`));
    await page.locator("#h-access").click();
    await sees(page, "#access", "10.1.0.0/16");
    if (!readFileSync(facts.busy).equals(readFileSync(facts.original))) throw new Error("the source has changed");
  });
});
