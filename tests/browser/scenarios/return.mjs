// Volumes leave their gateway by a cutover and by a failover, and return. Every command that a page offers is run.
import { scenario, open, step, sees, accessible, ask, followAdvice, firstLogin, login, run, facts } from "./lib.mjs";

await scenario(async () => {
  const node = await open();
  const home = await open({ baseURL: new URL(facts.homeSetup).origin });
  const press = (page, name) => page.getByRole("button", { name, exact: true }).click();
  const io = async (gateway, volume, ...commands) => {
    const { code, out } = await run("qemu-io", "-f", "raw", `nbd://${gateway}/${volume}`, ...commands.flatMap((c) => ["-c", c])).done;
    if (code !== 0) throw new Error(`${volume} at ${gateway}: ${out}`);
  };
  // advance checks that a volume has the pattern of the previous write, and writes the next one.
  const patterns = { web: 0, mail: 0, db: 0 };
  let written = 0;
  const advance = async (gateway, volume) => {
    await io(gateway, volume, `read -P ${patterns[volume]} 0 64k`, `write -P ${++written} 0 64k`);
    patterns[volume] = written;
  };
  const cutOver = async (group) => {
    await home.goto(`/groups/${group}/migration`);
    await press(home, "Start migration");
    await home.locator("#cut").fill(group);
    await press(home, "Cut over");
    await sees(home, "#after-move", `weir migrate cutover gw1/${group}`);
  };

  await step("the command of a cutover's page serves the volume", home, async () => {
    await firstLogin(node);
    await firstLogin(home, facts.homeSetup);
    for (const volume in patterns) await advance(facts.home, volume);
    await cutOver("web");
    await followAdvice("migrate cutover");
    await followAdvice("--replace");
    await followAdvice("access show web");
    await advance(facts.standby, "web");
  });

  await step("its next command brings the volume home", home, async () => {
    await home.reload();
    await sees(home, "#after-move", "weir failback gw1/web");
    await followAdvice("to bring the volumes home");
    await followAdvice("to authorize", "y");
    await followAdvice("attach the volumes at home");
    await advance(facts.home, "web");
  });

  await step("a button serves the volume of another cutover", node, async () => {
    await cutOver("mail");
    await node.goto("/failover");
    await press(node, "Serve the volumes");
    await sees(node, "main", "Attach volume mail");
    await followAdvice("access show mail");
    await advance(facts.standby, "mail");
  });

  await step("the other volumes fail over", node, async () => {
    await ask("lose the home");
    await node.goto("/");
    await sees(node, "#health", "if its site is lost");
    await followAdvice("--dry-run");
    await node.getByRole("link", { name: "See what a failover would lose" }).first().click();
    await node.getByRole("region", { name: "Serve the volumes of gw1" }).getByLabel("to confirm").fill("gw1");
    await press(node, "Fail over and serve");
    for (const volume of ["web", "db"]) {
      await sees(node, "main", `Attach volume ${volume}`);
      await followAdvice(`access show ${volume}`);
      await advance(facts.standby, volume);
    }
  });

  await step("one failback with one confirmation at each site returns all volumes", node, async () => {
    await home.goto("about:blank"); // its page would open the login by itself, and interrupt the one below
    await ask("start the home");
    await login(home, "admin");
    await sees(home, "#health", "to bring all volumes of gw1 home");
    await node.goto("/");
    await sees(node, "#health", "Gateway gw1 is failed over to this site");
    await node.getByRole("link", { name: "Fail back", exact: true }).click();
    await node.locator("#start-confirm").fill("gw1");
    await press(node, "Start failback");
    await sees(node, "#actions", "must authorize the failback");
    await accessible(node, "failback-waiting");

    await followAdvice("to bring all volumes of gw1 home"); // it finds the failback in progress
    await home.goto("/failback?machine=gw1");
    await home.locator("#authorize-confirm").fill("gw1");
    await press(home, "Authorize failback");
    await sees(node, "#progress", "done; the volumes are served at home");
    await followAdvice("attach the volumes at home");
    for (const volume in patterns) await advance(facts.home, volume);
  });

  await step("the other command of a cutover's page undoes it", home, async () => {
    await cutOver("db");
    await followAdvice("weir group takeover db");
    await followAdvice("group standby none db");
    await advance(facts.home, "db");
    await followAdvice("cluster revoke"); // the node has offered it for the lost gateway
  });
});
