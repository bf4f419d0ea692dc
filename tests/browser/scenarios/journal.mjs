// The chart of the restore page is zoomed to a second, whose point is assembled and cloned.
import { scenario, firstLogin, open, step, sees, accessible, run, facts } from "./lib.mjs";

await scenario(async () => {
  const page = await open({ viewport: { width: 1366, height: 768 } });

  await step("the chart spans the history", page, async () => {
    await firstLogin(page);
    await page.goto("/volumes/v");
    await page.getByRole("link", { name: "Restore" }).first().click();
    await sees(page, "#timeline", /Select a bar.*Large changes/s);
    await accessible(page, "restore");
  });

  await step("the bars lead to the second", page, async () => {
    for (let step = Infinity; step > 1;) {
      const starts = await page.locator("#timeline a[id^=second-]").evaluateAll((bars) => bars.map((bar) => Number(bar.id.slice(7))));
      step = starts[1] - starts[0];
      const before = page.url();
      await page.locator("#second-" + starts.findLast((start) => start <= facts.good)).click();
      await page.waitForURL((url) => url.href !== before);
      await sees(page, "#timeline", "Select a bar");
    }
    await sees(page, "#selected", /It is in the journal.*takes about/s);
    await accessible(page, "restore-picked");
  });

  await step("a clone of that second has the good data", page, async () => {
    await page.getByLabel("Hosts may write").check();
    await page.getByRole("button", { name: "Create clone" }).click();
    await sees(page, "#attach", "Attach v@clone-1");
    await accessible(page, "clone");
    const { out } = await run("qemu-img", "compare", "-f", "raw", "-F", "raw", facts.image, `nbd://${facts.nbd}/v@clone-1`).done;
    if (!out.includes("identical")) throw new Error(out);
  });

  await step("the page has the steps of the command", page, async () => {
    const { out } = await run(facts.weir, "volume", "attach", "v@clone-1", "--json", "--data", facts.data).done;
    const printed = JSON.parse(out).steps.flatMap((recipe) => [recipe.lines, recipe.mount, recipe.detach]).filter((lines) => lines?.length);
    // In JSON, the lines for libvirt are XML, so they lack the preparation of the host.
    const shown = await page.locator("#attach pre").filter({ hasNotText: "weir-autostart.service" }).allTextContents();
    // The page groups the lines differently, and repeats those that several kinds of host share.
    const text = (blocks) => [...new Set(blocks.flatMap((block) => block.split("\n")))].toSorted().join("\n");
    if (!printed.length || text(shown) !== text(printed.map((lines) => lines.join("\n")))) throw new Error(`the page has ${text(shown)}\nthe command prints ${out}`);
  });

  await step("the form of the rule sets the journal", page, async () => {
    await page.goto("/groups/main/settings");
    await page.getByLabel("journal hours").first().fill("48");
    await page.getByRole("button", { name: "Set the rule" }).click();
    await sees(page, "[id^=rule-of-]", /newest 2,.*journal hours 48/);
  });
});
