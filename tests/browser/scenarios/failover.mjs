// The page of a provider when a gateway is gone.
import { scenario, open, step, sees, accessible, firstLogin, facts } from "./lib.mjs";

await scenario(async () => {
  const page = await open();
  await step("first login", page, async () => firstLogin(page));

  await step("a gateway that runs is not failed over lightly", page, async () => {
    await page.getByRole("link", { name: "Fail over" }).click();
    await sees(page, "#acts", "is not known to be gone");
    await accessible(page, "failover-heard");
  });

  await step("it is gone, and its group is failed over", page, async () => {
    process.kill(facts.gateway, "SIGTERM");
    await page.getByLabel("Fail over although").waitFor({ state: "detached" });
    await page.getByLabel("to confirm").fill("gw/main");
    await page.getByRole("button", { name: "Fail over" }).click();
    await sees(page, "#acts", "weir migrate domain --failover gw/main");
    await sees(page, "#acts", "Nothing protects");
    await accessible(page, "failover-done");
  });
});
