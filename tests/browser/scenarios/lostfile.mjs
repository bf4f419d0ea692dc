// A deleted file comes back from its path, and the file browser outlasts its stored point.
import { readFileSync } from "node:fs";
import { scenario, firstLogin, open, step, sees, accessible, ask, facts } from "./lib.mjs";

await scenario(async () => {
  const page = await open({ viewport: { width: 1366, height: 768 } });
  const link = (name) => page.getByRole("link", { name, exact: true }).first();

  async function download(link, original) {
    const started = page.waitForEvent("download");
    await link.click();
    if (!readFileSync(await (await started).path()).equals(readFileSync(original))) throw new Error(`the download differs from ${original}`);
  }

  await step("the restore page fits a laptop's screen", page, async () => {
    await firstLogin(page);
    await page.goto("/volumes/files");
    await link("Restore").click();
    await sees(page, "#timeline", "Snapshot monday");
    const { y, height } = await page.locator("#selected").boundingBox();
    await accessible(page, "restore");
    if (y + height > page.viewportSize().height) throw new Error(`the actions end at ${y + height} pixels`);
  });

  await step("a time that is typed but not selected stops an action on the selected point", page, async () => {
    await page.getByLabel("Time", { exact: true }).fill("2 hours ago");
    await page.getByRole("button", { name: "Create clone" }).click();
    await sees(page, "#selected .outcome.bad", "is not selected yet");
  });

  await step("four clicks lead from the list of volumes to the lost file", page, async () => {
    await page.goto("/volumes");
    await link("files").click();
    await link("Restore").click();
    await page.getByLabel("Path of a lost file").fill("/mnt/files/docs/contract.pdf ");
    await page.getByRole("button", { name: "Find versions" }).click();
    await download(page.locator("#found").getByRole("link", { name: "Download" }), facts.lost);
    await sees(page, "#found", "was deleted");
    await accessible(page, "found");
  });

  await step("the search continues further back", page, async () => {
    await page.getByRole("button", { name: "Search further back" }).click();
    await download(page.locator("#earlier").getByRole("link", { name: "Download", exact: true }), facts.first);
    await accessible(page, "earlier");
  });

  await step("a point without the volume still offers the search", page, async () => {
    await page.goto("/groups/main/restore?volume=gone");
    await page.getByLabel("Path of a lost file").fill("/a");
    await page.getByRole("button", { name: "Find versions" }).click();
    await sees(page, ".findfile .outcome.bad", /no recovery point of group main contains volume/i);
    await page.goto("/groups/main/restore?volume=files");
  });

  await step("a listed file has versions too", page, async () => {
    await link("Browse files").click();
    await link("docs/").click();
    await sees(page, "h1", /Files of volume files as of .*\d\d:\d\d:\d\d/);
    await page.getByRole("button", { name: "Versions of offer.pdf" }).click();
    await sees(page, "#versions", "has not changed");
    await accessible(page, "files");
  });

  await step("a download works after its point has expired", page, async () => {
    await page.goto("/groups/main/files?path=/docs");
    await ask("write until the open point has expired");
    await download(link("Download offer.pdf"), facts.other);
  });

  await step("a link works after its point has expired", page, async () => {
    await page.goto("/groups/main/files");
    const title = await page.locator("h1").innerText();
    await ask("write until the open point has expired");
    await link("docs/").click();
    await sees(page, "#files", "offer.pdf");
    await sees(page, "h1", title);
  });
});
