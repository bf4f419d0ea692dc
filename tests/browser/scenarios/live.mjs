// Volumes leave their gateway and return. After each step, the open pages and the hidden tabs are compared with reloaded ones.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { scenario, open, step, sees, accessible, ask, equalsReload, firstLogin, login, named, watch, run, facts } from "./lib.mjs";

// attach connects a host, which stays until the returned function detaches it or the scenario ends.
async function attach(gateway, volume) {
  const host = spawn("qemu-io", ["-r", "-f", "raw", `nbd://${gateway}/${volume}`], { stdio: ["pipe", "pipe", "inherit"] });
  const ended = once(host, "close");
  const prompted = await Promise.race([once(host.stdout, "data").then(() => true), ended.then(() => false)]);
  if (!prompted) throw new Error(`${volume} at ${gateway} cannot be attached`);
  return () => { host.stdin.end(); return ended; };
}

await scenario(async () => {
  const node = await open();
  const home = await open({ baseURL: new URL(facts.homeSetup).origin });
  const press = (page, name) => page.getByRole("button", { name, exact: true }).click();
  const lacks = async (page, pattern) => {
    const found = (await page.locator("#health, #fleet").allInnerTexts()).join("\n").match(pattern);
    if (found) throw new Error(`${page.url()} shows “${found[0]}”`);
  };

  const failback = "/failback?machine=gw1";
  const check = (page) => named(page, node.complaints);

  let compareAtNode, compareAtHome;
  await step("the node's tabs are opened", node, async () => {
    await firstLogin(node);
    compareAtNode = await watch(node, ["/", "/failover", failback, "/groups", "/groups/gw1%2Fdb", "/groups/gw1%2Fweb/migration",
      "/volumes", "/migrations", "/cluster", "/recovery", "/jobs"], check);
  });
  await step("the home's tabs are opened", home, async () => {
    await firstLogin(home, facts.homeSetup);
    compareAtHome = await watch(home, ["/", failback, "/groups/web", "/groups/web/migration", "/groups", "/volumes/db", "/volumes"], check);
  });

  let homeIsUp = true;
  const stage = (name, body) => step(name, node, async () => {
    await body();
    await equalsReload(node);
    await check(node);
    await compareAtNode();
    if (!homeIsUp) return;
    await equalsReload(home);
    await compareAtHome();
    node.complaints.push(...home.complaints);
  });

  await stage("a host writes", async () => {
    await home.goto("/");
    const { code, out } = await run("qemu-io", "-f", "raw", "-c", "write -P 6 0 3M", `nbd://${facts.home}/web`).done;
    if (code !== 0) throw new Error(out);
    await sees(home, "#day", /Hosts changed 3.0 MiB/);
  });

  await stage("the site is ready only when a gateway can serve", async () => {
    await node.goto("/");
    await sees(node, "#health .warn", "No gateway at this site could serve");
    await accessible(node, "no-server");
    await node.getByRole("link", { name: "assign it to the site of this node" }).click();
    await node.getByText("Assign a gateway to a site").click();
    await node.getByLabel("Gateway", { exact: true }).selectOption("gw2");
    await node.getByLabel("Name of the site").fill("standby");
    await node.getByLabel("Node p1 is at this site too").check();
    await press(node, "Assign gateway");
    await sees(node, ".outcome.ok", "Site standby has gateway gw2 and node p1");
    await sees(node, "#sites tbody", "gw2");
    await accessible(node, "sites");
    await node.goto("/");
    await sees(node, "#health", "Every group is ready for a failover");
  });

  await stage("the node leads to a migration at its gateway", async () => {
    await node.goto("/plan-editor");
    await press(node, "Save plan");
    await sees(node, ".cardhead .word.ok", "ready");
    for (const path of ["/recovery/site", "/plan-editor", "/drill?plan=site", "/move?plan=site", "/failover?plan=site&host=gw1", "/report"]) {
      await node.goto(path);
      await check(node);
    }
    await home.goto("/groups/web/migration");
    await press(home, "Start migration");
    await node.goto("/groups/gw1%2Fweb/migration");
    await sees(node, "#where", "waiting for the cutover");
    await sees(node, "#act", "Open the migration on gw1");
    await accessible(node, "migration");
  });

  await stage("with a plan, a cutover leads to serving the volumes", async () => {
    await home.locator("#cut").fill("web");
    await press(home, "Cut over");
    await node.goto("/");
    await sees(node, "#next-step", "Serve the volumes");
    await check(node);
    await node.locator("#next-step").click();
    await sees(node, "h2", "Serve the volumes that were cut over");
    await accessible(node, "cut-over");
    await press(node, "Serve the volumes");
    await sees(node, "main", "Attach volume web");
  });

  await stage("without a plan, the node says that the home is lost", async () => {
    await node.evaluate(() => fetch("/api/v1/recovery/plans/site", {
      method: "DELETE", headers: { "X-CSRF-Token": document.querySelector('meta[name="csrf"]').content },
    }));
    await ask("lose the home");
    homeIsUp = false;
    await node.goto("/failover");
    await sees(node, ".cardhead .word.bad", "unreachable");
    await node.getByRole("region", { name: "Serve the volumes of gw1" }).getByLabel("to confirm").fill("gw1");
    await press(node, "Fail over and serve");
    await sees(node, "main", "Attach volume db");
    await node.goto("/");
    await sees(node, "#health", "Gateway gw1 is unreachable.");
    await accessible(node, "home-lost");
  });

  await stage("it says that the home is back", async () => {
    await ask("start the home");
    await login(home, "admin");
    homeIsUp = true;
    await sees(node, "#health", "Gateway gw1 is online.");
  });

  let detach;
  await stage("a held failback names the host at home before it offers the downtime", async () => {
    detach = await attach(facts.home, "db");
    await node.goto(failback);
    await node.getByLabel("Wait for me").check();
    await node.locator("#start-confirm").fill("gw1");
    await press(node, "Start failback");
    await sees(node, "#actions", "must authorize the failback");
    await home.goto(failback);
    await home.locator("#authorize-confirm").fill("gw1");
    await press(home, "Authorize failback");
    await sees(node, "#actions", "Hosts must detach the outdated volumes at home");
    await accessible(node, "host-at-home");
  });

  await stage("a volume that is closed at both sites is shown as closed", async () => {
    await detach();
    detach = await attach(facts.standby, "web");
    await node.locator("#switch-confirm").fill("gw1");
    await press(node, "Switch");
    await sees(node, "#progress tr", /gw1\/db.*closed at both sites/s);
    await accessible(node, "closed");
    await home.goto("/groups/db");
    await sees(home, "main", "closed at both sites");
    await node.goto("/");
    await sees(node, "#health", "closed at both sites: volume db");
    await sees(node, "#fleet tr", /gw1\/db.*closed at both sites/s);
    await lacks(node, /.*(waiting for the cutover|nothing protects its volumes|gw2 serves its volumes).*/);
    await accessible(node, "closed-overview");
  });

  await stage("the failback ends", async () => {
    await node.goto(failback);
    await detach();
    await sees(node, "#progress", "done; the volumes are served at home");
    await home.goto("/groups/db");
    await sees(home, "main", /Committed\s*[^\s–]/);
  });
});
