// A volume is made, written to by fio, and watched.
import { scenario, firstLogin, open, step, sees, accessible, ask, run, facts } from "./lib.mjs";

await scenario(async () => {
  const page = await open();

  await step("first login", page, async () => {
    await page.goto("/");
    await sees(page, "main", "Nobody can log in yet");
    await firstLogin(page);
  });

  await step("an empty system shows the next step", page, async () => {
    await page.goto("/");
    await sees(page, "#next", "Next step: protect a machine");
    await sees(page, "#link.live", "live");
    await accessible(page, "overview-empty");
    await page.getByRole("link", { name: "Create a volume" }).click();
    await sees(page, "h1", "Volumes");
    await accessible(page, "volumes-empty");
  });

  await step("a name with a capital and a blank is told below its hint", page, async () => {
    await page.getByLabel("Name").fill("My VM");
    await page.getByRole("button", { name: "Create volume" }).click();
    await sees(page, "[role=alert]", "“my-vm” would be");
  });

  await step("a size that is none is told at the form", page, async () => {
    await page.getByLabel("Name").fill("vm1");
    await page.getByLabel("Size").fill("ten");
    await page.getByRole("button", { name: "Create volume" }).click();
    await sees(page, "[role=alert]", "is not a size");
    await page.getByLabel("Size").fill("100");
    await page.getByRole("button", { name: "Create volume" }).click();
    await sees(page, "[role=alert]", "needs a unit, for example 100 GiB");
  });

  await step("create a volume", page, async () => {
    await page.getByLabel("Size").fill("256 MiB");
    await page.getByLabel("Require a CHAP secret").uncheck();
    await page.getByRole("button", { name: "Create volume" }).click();
    await page.waitForURL("**/volumes/vm1");
    await sees(page, "#state", "256 MiB");
    for (const fold of ["#h-clients", "#h-access", "#h-activity"]) await page.locator(fold).click();
    await sees(page, "#clients", "No host is attached");
    await sees(page, "#access", "privileged clients on this computer");
    await accessible(page, "volume-new");
  });

  await step("the same name again is refused with a reason", page, async () => {
    const other = await page.context().newPage();
    await other.goto("/volumes");
    await other.getByLabel("Name").fill("vm1");
    await other.getByRole("button", { name: "Create volume" }).click();
    await sees(other, "[role=alert]", "vm1");
    await other.close();
  });

  const fio = run("fio", "--name=w", "--ioengine=nbd", `--uri=nbd://${facts.nbd}/vm1`, "--rw=randrw", "--bs=16k",
    "--size=64m", "--rate=2m", "--time_based", "--runtime=600", "--randseed=7");
  await step("watch it sync", page, async () => {
    await sees(page, "#clients", "127.0.0.1");
    await sees(page, "#state", /Writing\s*[1-9]/);
    await page.locator("#map svg rect").first().waitFor();
    await sees(page, "#classes tr", /Large changes\D*[1-9]/);
    await sees(page, "#wait", /write [1-9][0-9.]* (µs|ms|s), 99th percentile/);
    await page.locator(".chart canvas").first().waitFor();
    await accessible(page, "volume-busy");
  });

  await step("the overview shows what is on the link", page, async () => {
    await page.getByRole("link", { name: "Overview" }).click();
    await sees(page, ".course", /On the link\s*[1-9]/);
    await sees(page, "#day-writes", "1 connection");
    await sees(page, "#day-classes .result", /Hosts changed [1-9].*, and Weir sent [1-9]/);
    await sees(page, "#day-capacity", /This computer.*used/);
    await page.locator("[data-chart=lag] canvas").waitFor();
    const colours = await page.evaluate(() => [...document.querySelectorAll(".classes .meter")].map((bar) => getComputedStyle(bar).fill));
    if (new Set(colours).size !== 5) throw new Error("the colours of the classes are " + colours);
    await accessible(page, "overview-busy");
  });

  await step("when the host stops, the group is in sync without a reload", page, async () => {
    fio.child.kill("SIGINT");
    await fio.done;
    await sees(page, ".word", "In sync");
    await page.locator("#day-writes", { hasText: "connection" }).waitFor({ state: "detached" });
  });

  await step("grow the volume", page, async () => {
    await page.goto("/volumes/vm1");
    await page.getByText("Volume settings").click();
    await page.getByLabel("Grow to").fill("536.870912 MB"); // a power of 1000, as in commands
    await page.getByRole("button", { name: "Grow" }).click();
    await sees(page, "[role=status]", "has grown");
    await sees(page, "#state", "512 MiB in blocks");
  });

  await step("events tell what was done", page, async () => {
    await page.getByRole("link", { name: "Events", exact: true }).click();
    await sees(page, "#events", "vm1");
    await accessible(page, "events");
  });

  await step("delete the volume, but only by its name", page, async () => {
    await page.goto("/volumes/vm1");
    await page.getByText("Volume settings").click();
    await page.getByText("Delete this volume").click();
    await page.getByLabel("to confirm").fill("vm2");
    await page.getByRole("button", { name: "Delete volume" }).click();
    await sees(page, "[role=alert]", "to confirm");
    await page.getByLabel("to confirm").fill("vm1");
    await page.getByRole("button", { name: "Delete volume" }).click();
    await page.waitForURL("**/volumes");
    await sees(page, "#volumes", "No volumes yet");
  });

  await step("a form says that the login has ended", page, async () => {
    // Only the form's call loses its cookie. If the stream lost it too, the page could turn into the login page at any moment.
    await page.route("**/api/v1/volumes", async (route) => {
      const answer = await fetch(route.request().url(), { method: "POST", body: route.request().postData() });
      await route.fulfill({ status: answer.status, body: await answer.text() });
    }, { times: 1 });
    await page.getByLabel("Name").fill("vm3");
    await page.getByRole("button", { name: "Create volume" }).click();
    await sees(page, "[role=alert]", "Reload the page, and log in again");
  });

  await step("a page whose daemon is gone does not stay green", page, async () => {
    await page.goto("/");
    await page.locator("#health .health").first().waitFor(); // it is green unless this computer's disk is nearly full
    await ask("kill the daemon");
    await sees(page, "#offline", "out of date");
    await page.locator("#health .ok").waitFor({ state: "hidden" });
    await accessible(page, "offline");
  });
});
