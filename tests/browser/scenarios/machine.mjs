// The life of a VM, at a provider node and at the gateway of its host.
import { readFileSync } from "node:fs";
import { scenario, open, step, sees, accessible, allPlain, firstLogin, run, facts } from "./lib.mjs";

process.env.LIBVIRT_AUTOSTART = "0"; // virsh must not start a daemon of its own

const offset = 2 << 20, length = 64 << 10;

async function virsh(uri, ...args) {
  const { code, out } = await run("virsh", "-c", uri, ...args).done;
  if (code !== 0) throw new Error(out);
  return out.trim();
}

// write fills a range of the disk of the one VM that runs on a host.
async function write(uri, byte) {
  const domain = await virsh(uri, "list", "--name");
  for (const command of [`write -P ${byte} ${offset} ${length}`, "flush"]) {
    await virsh(uri, "qemu-monitor-command", domain, "--hmp", `qemu-io -d virtio-disk0/virtio-backend "${command}"`);
  }
}

function expectImage(byte) {
  const range = readFileSync(facts.image).subarray(offset, offset + length);
  if (!range.equals(Buffer.alloc(length, byte))) throw new Error(`the range in the image starts with ${range[0]}, and should be filled with ${byte}`);
}

const link = (page, name) => page.getByRole("link", { name, exact: true }).first();
const press = (page, name) => page.getByRole("button", { name, exact: true }).click();

async function confirm(page, word, name) {
  await page.locator("form", { has: page.getByRole("button", { name, exact: true }) }).getByLabel("to confirm").fill(word);
  await press(page, name);
}

await scenario(async () => {
  const node = await open(), gateway = await open(); // daemons on one computer would share their cookies
  const toGateway = async (name) => gateway.goto(await link(node, `${name} on gw1`).getAttribute("href"));
  const toMachine = async (page) => {
    await link(page, "Machines").click();
    await page.locator("#machines").getByRole("link", { name: "web", exact: true }).click();
  };
  const toRestore = async (page) => {
    await toMachine(page);
    await link(page, "Restore").click();
  };
  const snapshot = async (name) => {
    await toMachine(gateway);
    await gateway.getByText("Create a snapshot").click();
    await gateway.getByLabel("Snapshot name").fill(name);
    await press(gateway, "Create snapshot");
    await sees(gateway, "#snapshot .outcome", "is created");
  };

  await step("the VM is protected", gateway, async () => {
    await firstLogin(node);
    await firstLogin(gateway, facts.gatewaySetup);
    await link(node, "Machines").click();
    await link(node, "Protect machines").click();
    await toGateway("Select VMs");
    await gateway.getByLabel("Protect new VMs").uncheck();
    await gateway.getByText("More settings").click();
    await gateway.getByLabel("Seconds between").fill("5");
    await gateway.getByLabel("Directory for standby disks").fill(facts.disks);
    await accessible(gateway, "protect");
    await press(gateway, "Start protection");
    await sees(gateway, "h2", "Protection has started");
    await link(gateway, "Machines").click();
    await sees(gateway, "#machines tbody tr", /web.*Protected/);
    await node.goto("/");
    await sees(node, "#machines tbody tr", /web.*Protected.*gw1.*in no plan/);
    await accessible(node, "machines");
    await write(facts.home, 1);
    await snapshot("good");
  });

  await step("a plan is written", node, async () => {
    await link(node, "Recovery").click();
    await node.getByLabel("Name of the plan").fill("shop");
    await press(node, "Draft plan");
    await link(node, "Edit as a file").click();
    const file = node.getByLabel("Plan file"), draft = await file.inputValue();
    await file.fill(draft.replace("check: []", "check: hook missing"));
    await press(node, "Save plan");
    await sees(node, ".outcome.bad", "no plan was stored");
    await file.fill(draft.replace("check: []", "check: hook probe").replace(/^drill:.*\n/m, ""));
    await press(node, "Save plan");
    await sees(node, "#readiness .word.ok", "ready");
  });

  await step("a point of the timeline is drilled", node, async () => {
    await toRestore(node);
    await link(node, "Snapshot good").click();
    await press(node, "Run drill");
    await sees(node, "#latest .cardhead", /Drill.*passed/s);
    await press(node, "End drill");
    await sees(node, "#latest", /^(?!.*Its machines).*passed/s);
    await link(node, "Machines").click();
    await sees(node, "#machines tbody tr", /web.*passed/);
    await toRestore(node);
    await link(node, "Passed a drill").click();
    await sees(node, "#selected h2", "Snapshot good");
    await accessible(node, "machine");
  });

  await step("a time is read as it is shown", node, async () => {
    const [, shown] = /of (.*) \S+$/.exec(await node.locator("#selected h2").innerText());
    await toMachine(node);
    await sees(node, "#state", /Running.*8.0 MiB/s);
    await link(node, "Restore").click();
    await node.getByLabel("Time", { exact: true }).fill("noon");
    await press(node, "Select time");
    await sees(node, ".outcome.bad", "is not a time");
    await node.getByLabel("Time", { exact: true }).fill(shown);
    await press(node, "Select time");
    await sees(node, "#selected h2", shown);
    await link(node, "Snapshot good").click();
    await sees(node, "#selected h2", "Snapshot good");
  });

  await step("the VM is restored to that point", gateway, async () => {
    await write(facts.home, 2);
    await toGateway("Restore");
    await press(gateway, "Review restore");
    await sees(gateway, "#preview", /will be shut down.*web\.raw/s);
    await accessible(gateway, "restore");
    expectImage(2);
    await confirm(gateway, "web", "Restore machine");
    await sees(gateway, "#preview .outcome", "is restored");
    expectImage(1);
    await virsh(facts.home, "start", "web");
    await snapshot("restored");
  });

  await step("the plan is failed over", node, async () => {
    await virsh(facts.home, "destroy", "web");
    await toMachine(node);
    await link(node, "Fail over this machine").click();
    await node.getByLabel("Fail over although they").check();
    await confirm(node, "shop", "Fail over 1 machine");
    await sees(node, "#latest .cardhead", /Failover.*passed/s);
    await node.locator("#to-failover").waitFor({ state: "detached" });
    await write(facts.standby, 3);
    await toMachine(node);
    await sees(node, "#state", /Failed over.*standby site, on p1/s);
    await link(node, "Restore").click();
    await link(node, "Restore on dr").waitFor();
    await toMachine(node);
  });

  await step("the plan is failed back", node, async () => {
    await link(node, "Fail back plan shop").click();
    await confirm(node, "shop", "Start failback");
    await toGateway("Authorize");
    await sees(gateway, "#review", /overwritten.*web\.raw/s);
    await accessible(gateway, "authorize");
    expectImage(1);
    await confirm(gateway, "shop", "Authorize failback");
    await sees(node, "#progress .word", "done");
    expectImage(3);
    if (await virsh(facts.home, "domstate", "web") !== "running") throw new Error("the VM is not running at home");
    await link(node, "Machines").click();
    await sees(node, "#machines tbody tr", /web.*Protected.*gw1/);
  });

  await step("the defaults are set, and the report is read", node, async () => {
    await link(node, "Settings").click();
    for (const field of await node.locator("#defaults [type=number]").all()) await field.fill("0");
    await node.getByLabel("daily", { exact: true }).fill("7");
    await node.getByLabel("weekly", { exact: true }).fill("4");
    await node.getByLabel("Directory for standby disks").fill(facts.disks);
    await press(node, "Review defaults");
    await sees(node, "#preview", "7 daily, 4 weekly");
    await accessible(node, "defaults");
    await press(node, "Save defaults");
    await sees(node, "#defaults", `7 daily, 4 weekly. Standby disks are created in ${facts.disks}`);
    await link(node, "Report").click();
    await sees(node, "#report tbody tr", /web.*8.0 MiB/);
    await accessible(node, "report");
  });

  await step("the node shows no internals", node, () => allPlain(node));
  await step("the gateway shows no internals", gateway, () => allPlain(gateway));

  await step("the VM is renamed and retired", node, async () => {
    await virsh(facts.home, "destroy", "web");
    await virsh(facts.home, "domrename", "web", "store");
    await virsh(facts.home, "start", "store");
    await link(node, "Machines").click();
    await sees(node, "#machines", "VM store");
    await node.goto("/machines/store");
    await sees(node, "h1", "web (VM store)");
    await node.getByText("Retire this machine").click();
    await press(node, "Review retirement");
    await sees(node, "#retirement", "will be deleted on");
    await accessible(node, "retire");
    await confirm(node, "web", "Retire machine");
    await sees(node, "#actions", "Cancel retirement");
  });
});
