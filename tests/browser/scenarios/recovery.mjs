// The Recovery page of a provider node: readiness, a drill with live progress, its report, and a failover.
import { writeFileSync } from "node:fs";
import { scenario, open, step, sees, accessible, firstLogin, run, facts } from "./lib.mjs";

async function setPlan(memory) {
  const file = `${facts.dir}/shop.yaml`;
  writeFileSync(file, `name: shop\nobjective: 15m\nsteps:\n- {group: gw/db, memory: ${memory}, check: hook probe}\n`);
  const { code, out } = await run(facts.weir, "recovery", "set", file, "--data", facts.node).done;
  if (code !== 0) throw new Error(out);
}

await scenario(async () => {
  const page = await open();

  await step("the list shows readiness and groups in no plan", page, async () => {
    await firstLogin(page);
    await page.getByRole("link", { name: "Recovery", exact: true }).click();
    await sees(page, "#plans", "There is no recovery plan yet");
    await setPlan("16T");
    await sees(page, "#plans tbody tr", /shop.*not ready.*never/s);
    await sees(page, "#plans", "In no plan: gw/wiki");
    await accessible(page, "plans");
    await page.getByRole("link", { name: "shop", exact: true }).first().click();
    await sees(page, "#readiness", "of memory");
    await setPlan("64M");
    await sees(page, "#readiness .word.ok", "ready");
  });

  await step("a drill shows its progress and is kept", page, async () => {
    await page.getByRole("link", { name: "Drill", exact: true }).click();
    await page.getByLabel("Keep the machines running").selectOption("30 minutes");
    await page.getByRole("button", { name: "Run drill" }).click();
    await sees(page, ".outcome", "checking gw/db");
    writeFileSync(facts.up, "");
    await sees(page, "#latest tbody tr", /gw\/db.*passed.*hook probe passed after/s);
    await sees(page, "#latest", "Its machines run until");
    await accessible(page, "plan");
    await page.getByRole("button", { name: "End drill" }).click();
    await page.getByRole("button", { name: "End drill" }).waitFor({ state: "detached" });
  });

  await step("the report has a screenshot", page, async () => {
    await page.locator("#runs").getByRole("link", { name: /drill/ }).click();
    await sees(page, "#report", "The recovery time objective is 15");
    await page.getByText("Screenshots").click();
    const image = page.getByAltText("The screen of gw/db");
    await image.scrollIntoViewIfNeeded();
    await image.evaluate((img) => img.decode());
    await accessible(page, "report");
    await page.locator("#run-plan").click();
  });

  await step("a failover needs force while the gateway runs", page, async () => {
    const review = async (time) => {
      await page.getByLabel("Start from an earlier time").fill(time);
      await page.getByRole("button", { name: "Review failover" }).click();
    };
    await page.locator("#to-failover").click();
    await sees(page, "main", "which have passed a drill");
    await review("2001-02-03 04:05");
    await sees(page, "main", /no point is as old as.*2001/i);
    await page.goto("/failover?plan=shop");
    await review("");
    await sees(page, "#review", "may still be running on gw");
    await page.getByLabel("Type shop to confirm").fill("shop");
    await page.locator("#review form:invalid").waitFor();
    await page.getByLabel("Fail over although they").check();
    await page.getByRole("button", { name: "Fail over 1 machine" }).click();
    await sees(page, "#latest .cardhead", /Failover.*passed/s);
  });
});
