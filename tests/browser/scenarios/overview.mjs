// The overview of a provider node, from its first machines to their first drill.
import { scenario, open, step, sees, accessible, firstLogin, run, facts } from "./lib.mjs";

async function atNode(...args) {
  const { code, out } = await run(facts.weir, ...args, "--data", facts.node).done;
  if (code !== 0) throw new Error(out);
}

await scenario(async () => {
  const page = await open();

  await step("the next step is a plan", page, async () => {
    await firstLogin(page);
    await sees(page, "#fleet tbody tr", /gw\/db.*Protected.*nothing.*ready.*in no plan/);
    await sees(page, "#next", "Write a plan");
  });

  await step("the next step is a drill", page, async () => {
    await atNode("recovery", "set", facts.plan);
    await sees(page, "#health", /plan shop has not finished a drill.*Run a drill/s);
    await sees(page, "#fleet tbody tr", /gw\/db.*never/);
  });

  await step("each machine shows its last drill", page, async () => {
    await atNode("drill", "shop");
    await sees(page, "#fleet tbody tr", /gw\/web.*passed/);
    await sees(page, "#fleet tbody tr", /gw\/wiki.*in no plan/);
    await page.getByRole("link", { name: "Run a drill" }).waitFor({ state: "detached" });
    await accessible(page, "drilled");
  });
});
