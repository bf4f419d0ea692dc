// Several servers, each in a group of its own.
import { scenario, open, step, sees, accessible, firstLogin } from "./lib.mjs";

await scenario(async () => {
  const page = await open();
  const press = (name) => page.getByRole("button", { name, exact: true }).click();
  const follow = (name) => page.getByRole("link", { name, exact: true }).first().click();

  await step("the overview says which server is moving", page, async () => {
    await firstLogin(page);
    await sees(page, "#fleet tbody tr", /mail.*Moving/);
    await accessible(page, "overview");
    await follow("1 moving");
    await sees(page, "#groups", "1 of 3 groups match");
  });

  await step("a group is made, and a volume in it", page, async () => {
    await page.getByText("Create a group").click();
    await page.getByLabel("Name of the group").fill("mail");
    await press("Create group");
    await sees(page, ".outcome.bad", "mail");
    await page.getByLabel("Name of the group").fill("shop");
    await press("Create group");
    await sees(page, "h1", "Group shop");
    await follow("Create a volume in shop");
    await page.getByLabel("Name", { exact: true }).fill("web");
    await page.getByLabel("Size").fill("8 MiB");
    await press("Create volume");
    await follow("recovery points of shop");
    await sees(page, "#state tbody", "web");
  });

  await step("its settings are its own", page, async () => {
    await follow("Group settings");
    await page.getByLabel("Weight").fill("300");
    await press("Save settings");
    await sees(page, ".outcome.ok", "The weight is 300");
    const weights = await page.evaluate(async () => (await (await fetch("/api/v1/groups")).json()).items.filter((g) => g.weight !== 100).map((g) => g.name + g.weight));
    if (String(weights) !== "shop300") throw new Error("weights: " + weights);
  });

  await step("two groups are protected at one moment", page, async () => {
    await follow("Groups");
    await page.getByText("Create a snapshot of several groups").click();
    for (const group of ["shop", "billing"]) await page.getByLabel(group).check();
    await page.getByLabel("Snapshot name").fill("noon");
    await press("Create snapshots");
    await sees(page, ".outcome.ok", "committed");
    await follow("shop");
    await follow("noon");
    await sees(page, "#moment", /2 groups[^]*billing/);
  });

  await step("the volume moves, and its group is deleted", page, async () => {
    await page.goto("/volumes/web");
    await page.getByText("Move to another group").click();
    await page.getByLabel("New group").selectOption("wiki");
    await press("Move the volume");
    await sees(page, "#jobs tbody tr", /web.*done/);
    await page.goto("/groups/shop/settings");
    await page.getByText("Delete this group").click();
    await page.getByLabel("to confirm").fill("shop");
    await press("Delete group");
    await sees(page, "#groups tbody tr", /wiki.*web/);
    if (await page.locator("#g-shop").count()) throw new Error("shop is still listed");
  });

  await step("one form protects a server", page, async () => {
    await page.goto("/groups?enroll");
    await page.getByLabel("Name of the server").fill("db");
    await press("Enroll server");
    await sees(page, ".outcome.bad", "only over TLS");
    await page.getByLabel("Address of this gateway").fill("https://proxy.example:8480"); // only printed
    await press("Enroll server");
    await sees(page, "#enrollment", /weir protect server db .*--gateway https:\/\/proxy.example:8480/);
    await accessible(page, "enrollment");
    await page.goto("/");
    await sees(page, "#machines tbody tr", /db server(?!Protected)/);
    await follow("Storage");
    await sees(page, "#fleet tbody tr", /db server.*Not protected.*none yet/);
    await accessible(page, "overview-enrolled");
  });
});
