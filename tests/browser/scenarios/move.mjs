// The volumes of a gateway move to the node's site for good, with the forms of one page.
import { scenario, open, step, sees, accessible, named, equalsReload, firstLogin, run, facts } from "./lib.mjs";

await scenario(async () => {
  const node = await open();
  const home = await open({ baseURL: new URL(facts.homeSetup).origin });
  const patterns = { web: 1, mail: 2, db: 3 };
  const io = (gateway, volume, action) => run("qemu-io", "-f", "raw", `nbd://${gateway}/${volume}`, "-c", `${action} -P ${patterns[volume]} 0 64k`).done;
  const must = async (gateway, volume, action) => {
    const { code, out } = await io(gateway, volume, action);
    if (code !== 0) throw new Error(`${volume} at ${gateway}: ${out}`);
  };
  const submit = async (card, button) => {
    const region = node.getByRole("region", { name: card });
    await region.getByLabel("to confirm").fill("gw1");
    await region.getByRole("button", { name: button }).click();
  };
  const move = () => submit("Move gw1 to this site", "Move to this site");

  await step("the gateway refers to the node, which offers the move", node, async () => {
    await firstLogin(node);
    await firstLogin(home, facts.homeSetup);
    for (const volume in patterns) await must(facts.home, volume, "write");
    await home.goto("/migrations");
    await sees(home, "main", "open the page Migration in the console of a node");
    await accessible(home, "at-gateway");

    await node.goto("/migrations");
    await sees(node, "#moves", "will serve volumes db, mail and web");
    await accessible(node, "before");
    await node.getByRole("link", { name: "gw1/web" }).click();
    await sees(node, "#act", "moves volumes to this site");
    await accessible(node, "group");
    await node.locator("#site-moves").click();
  });

  await step("a volume with a host stays where it is", node, async () => {
    const host = run("qemu-io", "-f", "raw", `nbd://${facts.home}/web`, "-c", "sleep 600000");
    await home.goto("/volumes/web");
    await home.locator("#clients table").waitFor({ state: "attached" });
    await node.getByLabel("Groups to move").selectOption("gw1/web");
    await move();
    await sees(node, ".outcome.bad", "attached");
    await accessible(node, "refused");
    host.child.kill("SIGINT");
    await host.done;
    await must(facts.home, "web", "write");
  });

  await step("one group moves", node, async () => {
    await node.getByLabel("Groups to move").selectOption("gw1/mail");
    await move();
    await sees(node, ".outcome", "Gateway gw2 serves the volumes of gw1/mail");
    await sees(node, "#moves", "will serve volumes db and web");
    await sees(node, "#moves", "Gateway gw2 serves volume mail"); // the update that adds this card also replaces the form
    await must(facts.standby, "mail", "read");
    await must(facts.home, "db", "write");
  });

  await step("the other groups follow", node, async () => {
    await node.getByLabel("Groups to move").selectOption("all");
    await move();
    await sees(node, ".outcome", "serves the volumes of gw1/web");
    await node.getByRole("button", { name: "Move to this site" }).waitFor({ state: "detached" });
    for (const volume in patterns) {
      await must(facts.standby, volume, "read");
      if ((await io(facts.home, volume, "write")).code === 0) throw new Error(`the old gateway accepts writes to ${volume}`);
    }
    await equalsReload(node);
    await named(node);
    await accessible(node, "moved");

    await node.getByRole("link", { name: "attach the hosts" }).click();
    await sees(node, "main", "Steps on the hosts");
  });

  await step("finishing lists the old disks, and leads to another site", node, async () => {
    await node.goto("/");
    await sees(node, "#health", "Gateway gw1 was moved to this site");
    await sees(node, "main", "One computer");
    if (await node.getByText("Protected", { exact: true }).count()) throw new Error("volumes without another copy are called protected");
    await accessible(node, "overview");
    await node.getByRole("link", { name: "Finish the move" }).click();
    await submit("Finish the move from gw1", "Finish the move");
    await sees(node, "#moves", "One computer has all copies of volumes db, mail and web");
    const result = await sees(node, ".outcome", "Gateway gw1 is revoked"); // it outlasts its form
    const [, oldDisk] = /volume db: (\S+),/.exec(await result.innerText());
    const { code, out } = await run("qemu-io", "-r", "-f", "raw", oldDisk, "-c", `read -P ${patterns.db} 0 64k`).done;
    if (code !== 0) throw new Error(`${oldDisk}: ${out}`);

    await sees(node, "#moves pre", "weir setup standby");
    await equalsReload(node);
    await accessible(node, "finished");
    for (const volume in patterns) await must(facts.standby, volume, "write");

    await node.goto("/");
    await sees(node, "#health", "One computer has all copies of groups gw2/");
    await node.locator("#health").getByText("What to do").click();
    await sees(node, "#health pre", "weir setup standby");
    if (/fail ?back/i.test(await node.locator("main").innerText())) throw new Error("the overview still offers a failback");
    await accessible(node, "overview-finished");
  });
});
