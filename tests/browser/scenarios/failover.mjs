// The pages of a provider node in each unhealthy state, and the failover of a lost site.
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { scenario, open, step, sees, accessible, followAdvice, firstLogin, run, facts } from "./lib.mjs";

const must = async (program, ...args) => {
  const { code, out } = await run(program, ...args).done;
  if (code !== 0) throw new Error(`${program} ${args.join(" ")}: ${out}`);
  return out;
};
const atGateway = (...args) => must(facts.weir, ...args, "--data", facts.gateway.data);

await scenario(async () => {
  const page = await open();
  // banner waits for a text in the first banner, and checks that no other banner has the same subject.
  const banner = async (text, subject = "") => {
    await sees(page, "#health .health:first-child", text);
    const n = await page.locator("#health .health").filter({ hasText: subject }).count();
    if (n !== 1) throw new Error(`${n} banners about ${text}`);
  };

  await step("every group is replicated, but no gateway could serve it", page, async () => {
    await firstLogin(page);
    await banner("Every group has recovery points and standby disks", "Every group");
    await sees(page, "#health .warn", "No gateway at this site could serve");
    await sees(page, "#fleet tbody tr", /gw\/shop.*in sync.*nothing.*ready/);
  });

  await step("a standby disk is missing", page, async () => {
    const disks = JSON.parse(await atGateway("disk", "list", "--json"));
    await atGateway("disk", "detach", disks.find((d) => d.volume === "pages").id);
    await banner("gw/wiki has no standby disk for volume pages");
    await sees(page, "#fleet tbody tr", /gw\/wiki.*Needs attention.*missing/);
    await page.getByText("What to do").click();
    await sees(page, "#health pre", "weir disk add pages");
  });

  await step("its runbook is served by the node", page, async () => {
    await page.getByRole("link", { name: "Runbook" }).click();
    await sees(page, "#a-volume-has-no-standby-disk", "A volume has no standby disk");
    await accessible(page, "runbook");
    await page.goto("/");
  });

  await step("a group is behind its RPO", page, async () => {
    await atGateway("group", "objective", "2s", "mail");
    await atGateway("group", "limit", "512kbit", "mail");
    writeFileSync(`${facts.dir}/random`, randomBytes(16 << 20));
    await must("qemu-io", "-f", "raw", `nbd://${facts.gateway.nbd}/spool`, "-c", `write -s ${facts.dir}/random 0 16M`);
    await banner(/gw\/mail is .* behind, more than its limit of 2s/, "gw/mail");
    await sees(page, "#fleet tbody tr", /gw\/mail.*Lagging.*up to/);
    await followAdvice("group lag mail");
  });

  await step("a group that was cut over is no fault", page, async () => {
    await atGateway("migrate", "start", "erp");
    await atGateway("migrate", "cutover", "erp");
    await sees(page, "#fleet tbody tr", /gw\/erp.*Moved.*nothing protects its volumes/);
    await accessible(page, "overview-at-risk");
  });

  await step("the page of a group explains its own problem", page, async () => {
    await page.getByRole("link", { name: "gw/wiki" }).click();
    await sees(page, "#alerts", "has no standby disk");
    await sees(page, ".recovery", /Standby disks\s*missing/);
  });

  await step("a gateway that is online is not failed over lightly", page, async () => {
    await page.getByRole("link", { name: "Recovery", exact: true }).click();
    await page.getByRole("link", { name: "Fail over", exact: true }).click();
    await sees(page, "main", "is not known to be gone");
    if (await page.locator("form:has([data-confirm]) input:checked").count()) throw new Error("a group of a running gateway is selected");
  });

  await step("the site is lost", page, async () => {
    process.kill(facts.gateway.pid, "SIGKILL");
    await page.goto("/");
    await banner("its 3 groups are not being replicated: mail, shop, wiki", /unreachable|gw\/mail/);
    await accessible(page, "overview-site-lost");
  });

  await step("the failover page says what each group loses", page, async () => {
    await page.getByRole("link", { name: "See what a failover would lose" }).click();
    await sees(page, "tbody tr", /gw\/shop[^]*nothing as of the last contact/);
    await sees(page, "tbody tr", /gw\/mail[^]*up to \S+ as of the last contact/);
    await page.getByText("Release the disks of gw").click();
    await sees(page, "main pre", "weir failover gw/wiki --disk pages=");
    await accessible(page, "failover-ready");
  });

  await step("two groups are failed over with one form", page, async () => {
    const release = page.locator("details", { hasText: "Release the disks of gw" }).last();
    await release.getByLabel("to confirm").fill("gw");
    await page.getByRole("button", { name: "Fail over the selected groups" }).click();
    await sees(page, "main pre", "weir migrate domain --failover gw/mail");
    await sees(page, "main pre", "weir migrate domain --failover gw/shop");
    await sees(page, "tbody tr", /gw\/mail[^]*failed over[^]*up to/);
    await sees(page, "tbody tr", /gw\/wiki[^]*lacks a disk/);
  });

  await step("the failed-over groups are unprotected", page, async () => {
    await page.goto("/");
    await sees(page, "#fleet tbody tr", /gw\/shop.*Needs attention.*failed over: nothing protects its volumes/);
    for (const words of ["domain --failover gw/mail", "domain --failover gw/shop", "cluster revoke"]) await followAdvice(words);
  });
});
