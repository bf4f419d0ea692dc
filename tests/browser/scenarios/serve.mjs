// Attached volumes are served at the standby site, without and with a plan.
import { scenario, open, step, sees, accessible, followAdvice, firstLogin, run, facts } from "./lib.mjs";

await scenario(async () => {
  const page = await open();

  await step("the draft serves data volumes", page, async () => {
    await firstLogin(page);
    await page.goto("/plan-editor");
    await sees(page, "main", "The volumes of a step are served together");
    await page.getByLabel("Step of gw1/files").selectOption("");
    await accessible(page, "editor");
    await page.getByRole("button", { name: "Save plan" }).click();
    await sees(page, ".cardhead .word.ok", "ready");
  });

  await step("the plan serves its group", page, async () => {
    process.kill(facts.home, "SIGKILL");
    await page.goto("/");
    await sees(page, "main", "Host gw1 is unreachable");
    await followAdvice("--dry-run");
    await page.goto("/failover?plan=site&host=gw1");
    await sees(page, "#review", "will be served at this site");
    await accessible(page, "review");
    await page.locator("#failover-confirm").fill("site");
    await page.getByRole("button", { name: "Fail over", exact: true }).click();
    await sees(page, "main", "Attach the hosts");
  });

  await step("its report leads to the steps for hosts", page, async () => {
    await page.getByRole("link", { name: "Attach the hosts" }).click();
    await sees(page, "main", "Gateway gw2 serves gw1/esx");
    await accessible(page, "served");
  });

  await step("a reload does not interrupt the failover of the other group", page, async () => {
    await page.route("**/api/v1/jobs/*", (route) => route.abort()); // the page cannot learn the outcome before the reload
    await page.getByRole("region", { name: "Serve the volumes of gw1" }).getByLabel("to confirm").fill("gw1");
    await page.getByRole("button", { name: "Fail over and serve" }).click();
    await sees(page, ".outcome", "does not stop the operation");
    await page.reload();
    await sees(page, "#operations", /Fail over and serve.*does not stop the operation/);
    await page.unroute("**/api/v1/jobs/*");
    await sees(page, "#operations", "Gateway gw2 serves the volumes");
    await accessible(page, "reloaded");
  });

  await step("its volume is served", page, async () => {
    await sees(page, "main", "Attach volume share");
    const uri = await page.locator("h3:text('Attach volume share') + div pre").innerText();
    const { code, out } = await run("qemu-io", "-f", "raw", uri.trim(), "-c", "write 0 4k").done;
    if (code !== 0) throw new Error(out);
    await page.reload();
    await sees(page, "main", "Attach volume share");
    if (await page.locator("#operations").isVisible()) throw new Error("the outcome is shown a second time");
    await followAdvice("cluster revoke");
  });
});
