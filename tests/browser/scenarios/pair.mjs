// The page Pair of one gateway, as a single gateway, as the primary, as the secondary, and after a takeover.
import { scenario, open, step, sees, accessible, firstLogin, login, run, facts, patience } from "./lib.mjs";

// A change of role restarts the admin port and ends the login, so the page is loaded until it shows the new role.
async function awaitRole(page, role) {
  for (const end = Date.now() + patience; Date.now() < end; await page.waitForTimeout(250)) {
    if (!await page.goto("/pair").catch(() => null)) continue;
    if (new URL(page.url()).pathname === "/login") await login(page, "admin");
    else if (await page.getByRole("heading", { name: `This gateway is the ${role}` }).count()) return;
  }
  throw new Error(`the gateway has not become the ${role}`);
}

await scenario(async () => {
  const page = await open();
  let second;

  await step("a single gateway offers a secondary", page, async () => {
    await firstLogin(page);
    await page.goto("/pair");
    await sees(page, "#pair", "This is a single gateway");
    await accessible(page, "single");
  });

  await step("the token admits the secondary", page, async () => {
    await page.getByLabel("Service address").fill(facts.address);
    await page.getByRole("button", { name: "Create token" }).click();
    const token = await (await sees(page, "#pairtoken", /\S/)).innerText();
    const { code, out } = await run(...facts.second, "pair", "join", token).done;
    if (code !== 0) throw new Error(out);
    second = run(...facts.second, "gateway", "--config", facts.config);
    await page.getByRole("button", { name: "Close" }).click();
    await sees(page, "#pair", "Takeover is possible");
    await sees(page, "main", "Switch roles"); // without a reload
    await accessible(page, "primary");
  });

  await step("the copies are verified", page, async () => {
    await page.getByRole("button", { name: "Verify copies" }).click();
    await sees(page, "#pair", "The copies were equal");
  });

  await step("a switch makes it the secondary", page, async () => {
    await page.getByRole("button", { name: "Switch roles" }).click();
    await sees(page, "body", /The switch has begun|This gateway is the secondary/);
    await awaitRole(page, "secondary");
    await sees(page, "#pair", "Takeover is possible");
    await accessible(page, "secondary");
  });

  await step("it takes over when its partner fails", page, async () => {
    second.child.kill("SIGKILL");
    await awaitRole(page, "primary");
    await sees(page, "#pair", "Takeover is not possible");
    await accessible(page, "alone");
  });

  await step("the lost partner is removed", page, async () => {
    await page.getByText("Remove the secondary", { exact: true }).click();
    await page.getByRole("button", { name: "Continue alone" }).click();
    await sees(page, "#pair", "This is a single gateway");
  });
});
