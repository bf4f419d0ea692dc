// Creates, compares, browses, clones and deletes points of a volume with a file system.
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { scenario, open, step, sees, accessible, firstLogin, run, facts } from "./lib.mjs";

const must = async (program, ...args) => {
  const { code, out } = await run(program, ...args).done;
  if (code !== 0) throw new Error(`${program} ${args.join(" ")}: ${out}`);
};
const sum = (file) => createHash("sha256").update(readFileSync(file)).digest("hex");

await scenario(async () => {
  const page = await open();
  await step("first login", page, async () => firstLogin(page));

  await step("without points the page tells how one is made", page, async () => {
    await page.getByRole("link", { name: "Groups" }).click();
    await page.getByRole("link", { name: "main" }).click();
    await sees(page, "h1", "Group main");
    await accessible(page, "points-empty");
  });

  await step("protect what a host has written", page, async () => {
    await must("nbdcopy", facts.image, `nbd://${facts.nbd}/vm1`);
    await page.getByLabel("Snapshot name").fill("before");
    await page.getByRole("button", { name: "Create snapshot" }).click();
    await sees(page, "[role=status]", "Snapshot before is created");
    await sees(page, "#points", "before");
    await must("debugfs", "-w", "-R", `write ${facts.fresh} /home/fresh.txt`, facts.image);
    await must("nbdcopy", facts.image, `nbd://${facts.nbd}/vm1`);
    await page.getByLabel("Snapshot name").fill("after");
    await page.getByRole("button", { name: "Create snapshot" }).click();
    await sees(page, "#points", "after");
    await accessible(page, "points");
  });

  await step("a name that is taken is refused", page, async () => {
    await page.getByLabel("Snapshot name").fill("after");
    await page.getByRole("button", { name: "Create snapshot" }).click();
    await sees(page, "[role=alert]", "exists");
  });

  await step("diff two points down to files", page, async () => {
    await page.getByLabel("From point").fill("before");
    await page.getByLabel("To point").fill("after");
    await page.getByRole("button", { name: "Compare" }).click();
    await sees(page, "#diff-result", "/home/fresh.txt");
    await sees(page, "#diff-result tr", /fresh.txt\s*created/);
    await accessible(page, "diff");
  });

  await step("the comparison takes a time", page, async () => {
    await page.getByLabel("From point").fill("after");
    await page.getByLabel("To point").fill("0 seconds ago");
    await page.getByRole("button", { name: "Compare" }).click();
    await sees(page, "#diff-result", "No file differs");
  });

  await step("a point says what it holds", page, async () => {
    await page.locator("#points").getByRole("link", { name: "before" }).click();
    await sees(page, "h1", "Snapshot before");
    await accessible(page, "point");
  });

  await step("browse and download a file", page, async () => {
    await page.getByRole("link", { name: "Restore" }).click();
    await sees(page, "#selected h2", "Snapshot before");
    await accessible(page, "restore");
    await page.getByRole("link", { name: "Browse files" }).click();
    await page.getByRole("link", { name: "home/" }).click();
    await sees(page, "#files", "report.bin");
    if (await page.getByText("fresh.txt").count()) throw new Error("the file of later is in the earlier point");
    await accessible(page, "files");
    const download = page.waitForEvent("download");
    await page.getByRole("link", { name: "Download report.bin" }).click();
    const got = await (await download).path();
    if (sum(got) !== sum(facts.report)) throw new Error("the file that was downloaded is not the one that was written");
  });

  await step("open the point as a clone", page, async () => {
    await page.getByRole("link", { name: "Restore" }).click();
    await page.getByText("Give it a name").click();
    await page.getByLabel("Name of the clone").fill("look");
    await page.getByLabel("Hosts may write").check();
    await page.getByRole("button", { name: "Create clone" }).click();
    await sees(page, "#attach", "Attach vm1@look");
    await must("nbdinfo", `nbd://${facts.nbd}/vm1@look`);
    await accessible(page, "clone");
    await page.getByRole("link", { name: "Group main" }).click();
    await sees(page, "#clones", "vm1@look");
    await accessible(page, "clones");
  });

  await step("a point that a clone stands on is not deleted", page, async () => {
    await page.locator("#points").getByRole("link", { name: "before" }).click();
    await page.getByText("Delete this point").click();
    await page.getByLabel("Type before to confirm").fill("before");
    await page.getByRole("button", { name: "Delete point" }).click();
    await sees(page, "[role=alert]", "clone");
  });

  await step("delete the clone, then the point", page, async () => {
    await page.goto("/groups/main");
    await page.getByRole("button", { name: "Delete clone look" }).click();
    await sees(page, "#clones", "No clones");
    await page.goto("/groups/main/points/before");
    await page.getByText("Delete this point").click();
    await page.getByLabel("Type before to confirm").fill("before");
    await page.getByRole("button", { name: "Delete point" }).click();
    await page.waitForURL("**/groups/main");
    await sees(page, "#points", /^(?!.*before).*after/s);
  });

  await step("give another name to a point", page, async () => {
    await page.goto("/groups/main/points/after");
    await page.getByLabel("Name", { exact: true }).fill("kept");
    await page.getByRole("button", { name: "Save snapshot" }).click();
    await page.waitForURL("**/points/kept");
    await sees(page, "h1", "Snapshot kept");
  });

  await step("revert to a point", page, async () => {
    await page.getByRole("link", { name: "Restore" }).click();
    await page.getByText("Revert vm1").click();
    if (await page.getByLabel("in spite of this warning").isVisible()) throw new Error("a warning is confirmed before it is given");
    await page.getByRole("button", { name: "Revert the volume" }).click();
    await page.locator("#question .danger").click();
    await sees(page, ".outcome", "Reverted vm1");
    await accessible(page, "point-reverted");
    await page.goto("/groups/main");
    await sees(page, "main", "before-revert-");
  });

  await step("begin a move, give it up, begin it again", page, async () => {
    await page.goto("/groups/main/migration");
    await sees(page, "#where", "No migration has been started");
    await page.getByRole("button", { name: "Start migration" }).click();
    await sees(page, "#where", "waiting for the cutover");
    await page.getByText("Cancel this migration").click();
    await page.getByRole("button", { name: "Cancel migration" }).click();
    await page.getByRole("button", { name: "Start migration" }).click();
    await sees(page, "#hint", "The destination is in sync");
    await accessible(page, "migration-following");
  });

  await step("cut over to the destination", page, async () => {
    await page.getByLabel("to confirm").fill("main");
    await page.getByRole("button", { name: "Cut over" }).click();
    await sees(page, "#where", "done");
    await sees(page, "#steps", "done in");
    await sees(page, "#where", "Moved");
    await sees(page, "#act", "weir migrate domain");
    await sees(page, "#act", "The group has moved, and nothing protects its volumes");
    await sees(page, "#after-move", "weir group takeover main");
    await accessible(page, "migration-done");
  });

  await step("after the move, the overview says that nothing protects the volumes", page, async () => {
    await page.getByRole("link", { name: "Overview" }).click();
    await sees(page, ".word", "Moved: nothing protects its volumes");
    await accessible(page, "overview-moved");
  });
});
