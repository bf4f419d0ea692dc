package system

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// setCPUs gives the group main a definition that is recognized by its number of processors.
func setCPUs(t *testing.T, ctx context.Context, gateway *harness.Daemon, cpus int) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "machine.yaml")
	if err := os.WriteFile(file, fmt.Appendf(nil, "cpus: %d\nmemory: 1G\nfirmware: uefi\n", cpus), 0o600); err != nil {
		t.Fatal(err)
	}
	return weir(t, ctx, gateway, "group", "machine", "main", "--from", file)
}

func wantCPUs(t *testing.T, ctx context.Context, d *harness.Daemon, cpus int, flags ...string) {
	t.Helper()
	if out := weir(t, ctx, d, slices.Concat([]string{"group", "machine", "main"}, flags)...); !strings.HasPrefix(out, fmt.Sprintf("cpus: %d\n", cpus)) {
		t.Fatalf("the definition %v should have %d processors:\n%s", flags, cpus, out)
	}
}

func answerOf[T any](t *testing.T, ctx context.Context, d *harness.Daemon, args ...string) (v T) {
	t.Helper()
	out := weir(t, ctx, d, append(args, "--json")...)
	if err := json.Unmarshal([]byte(out), &v); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return v
}

// wantFirstByte reads a file that a node has locked, which QEMU's tools refuse to open.
func wantFirstByte(t *testing.T, path string, want byte) {
	t.Helper()
	if b, err := os.ReadFile(path); err != nil || b[0] != want {
		t.Fatalf("%s begins with %.1x, %v; want %02x", path, b, err, want)
	}
}

const webDomain = `<domain type='kvm'>
  <uuid>4237c38c-0000-4000-8000-0123456789ab</uuid>
  <memory unit='GiB'>4</memory>
  <vcpu>2</vcpu>
  <os><type machine='q35'>hvm</type></os>
  <devices>
    <disk type='network'><source protocol='nbd' name='web'/><target dev='vda' bus='virtio'/></disk>
    <interface type='bridge'><mac address='52:54:00:aa:bb:01'/><source bridge='br20'/><model type='virtio'/></interface>
    <disk device='cdrom'><source file='/srv/tools.iso'/><target dev='sda' bus='sata'/></disk>
  </devices>
</domain>`

// TestGuideMachines follows machines.md. Definitions that are set while the provider is down reach
// the right points, also across a crash of the gateway, and they survive a revert and the loss of
// Raft's state.
//
//weir:extra
func TestGuideMachines(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	page := guide.Follow(t, ctx, weirBinary, "machines.md")
	s := startSite(t, ctx, "--volume", "web:8M")
	page.On("p1", s.provider.Data)
	page.On("gw1", s.gateway.Data)

	if err := os.WriteFile(filepath.Join(page.Dir, "web.xml"), []byte(webDomain), 0o600); err != nil {
		t.Fatal(err)
	}

	waitDisks(t, ctx, s.gateway, "web")
	page.Run("--from web.xml")
	page.Run("group machine gw1/main")
	weir(t, ctx, s.gateway, "snapshot", "create", "web@first")

	weir(t, ctx, s.provider, "snapshot", "serve", "web@first", "--writable", "--name", "drill")
	domain := weir(t, ctx, s.provider, "migrate", "domain", "--clone", "drill")
	if !strings.Contains(domain, "52:54:00:aa:bb:01") || !strings.Contains(domain, `<link state="down">`) || strings.Contains(domain, "4237c38c") {
		t.Errorf("a clone needs the MAC address, no link and a new UUID:\n%s", domain)
	}

	if err := s.provider.Stop(); err != nil {
		t.Fatal(err)
	}
	if out := setCPUs(t, ctx, s.gateway, 5); !strings.Contains(out, "does not have this definition yet") {
		t.Errorf("while the provider is down: %s", out)
	}
	if err := s.gateway.Kill(); err != nil {
		t.Fatal(err)
	}

	s.provider, s.gateway = start(t, ctx, s.provider.Spec), start(t, ctx, s.gateway.Spec)
	weir(t, ctx, s.gateway, "snapshot", "create", "web@second")
	wantCPUs(t, ctx, s.provider, 5)

	weir(t, ctx, s.gateway, "restore", "web", "--at", "first", "--yes")
	waitDisks(t, ctx, s.gateway, "web")
	wantCPUs(t, ctx, s.gateway, 2)

	if err := s.provider.Stop(); err != nil {
		t.Fatal(err)
	}

	run(t, ctx, weirBinary, "provider", "recover", "--data", s.provider.Data, "--certs", filepath.Join(s.dir, "certs", "p1"), "--force")
	s.provider = start(t, ctx, s.provider.Spec)
	wantCPUs(t, ctx, s.provider, 2, "--point", "first")
	wantCPUs(t, ctx, s.provider, 5, "--point", "second")
	wantCPUs(t, ctx, s.provider, 2)
}

// TestGuideFailoverEarlier follows failover-earlier.md and failback.md. The machine comes back with
// the content and the hardware of the chosen point, and with what it has written since.
//
//weir:extra
func TestGuideFailoverEarlier(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	s := startMoveSites(t, ctx, "../runbooks/failover-earlier.md")
	setCPUs(t, ctx, s.gateway, 3)
	good := answerOf[api.Snapshot](t, ctx, s.gateway, "snapshot", "create", "web@good")
	setCPUs(t, ctx, s.gateway, 5)
	qemuBlock(t, ctx, "write", nbdURI(s.gateway, "web"), 0, 66)
	weir(t, ctx, s.gateway, "snapshot", "create", "web@encrypted")
	waitDisks(t, ctx, s.gateway, "web")
	group := answerOf[api.Machine](t, ctx, s.gateway, "group", "machine").GroupID
	clone := "failover-" + group[:8]
	s.page.Replace("failover-52342f33", clone)
	s.page.Replace("--at 4711", fmt.Sprint("--at ", good.Point.End))

	s.page.Run("snapshot list")
	s.page.Run("failover gw1/main")
	served := nbdURI(s.provider, "web@"+clone)
	qemuBlock(t, ctx, "read", served, 0, 1)
	qemuBlock(t, ctx, "write", served, 1, 2)
	wantFirstByte(t, s.disk, 66)
	s.page.Await("weir failover", 0)

	if again := answerOf[api.Failover](t, ctx, s.provider, "failover", "gw1/main"); again.Point.End != good.Point.End || again.Clone == nil || again.Clone.Name != clone {
		t.Errorf("a repeated failover must stay at the chosen point: %+v", again)
	}

	// Another point is refused while the machine runs. Afterwards it gets a new clone, and the
	// first keeps its writes.
	host := dialNBD(t, s.provider, "web@"+clone)
	if out := declined(t, ctx, s.provider, 5, "failover", "gw1/main", "--at", "encrypted"); !strings.Contains(out, "shut that machine down") {
		t.Errorf("while the machine runs: %s", out)
	}
	if err := host.Close(); err != nil {
		t.Fatal(err)
	}

	for _, point := range []string{"encrypted", "good"} {
		testenv.Eventually(t, "a failover to "+point, func() error {
			_, err := harness.Run(ctx, weirBinary, "failover", "gw1/main", "--at", point, "--admin", s.provider.Addresses.Admin)
			return err
		})
	}

	qemuBlock(t, ctx, "read", nbdURI(s.provider, "web@"+clone+"-2"), 0, 66)
	qemuBlock(t, ctx, "read", nbdURI(s.provider, "web@"+clone+"-3"), 1, 0)
	if domain := weir(t, ctx, s.provider, "migrate", "domain", "--failover", "gw1/main"); !strings.Contains(domain, "<vcpu>3<") || !strings.Contains(domain, clone+"-3") {
		t.Errorf("the machine of the chosen point:\n%s", domain)
	}

	s.fillsAfterRestart(t, ctx, group, clone+"-3")

	s.page.Await("clone delete", 0)
	s.page.Run("group grant")
	s.page.Run("group restore")
	s.back.Take("group grant")
	s.back.Take("group restore")
	wantCPUs(t, ctx, s.gw2, 3)
	waitDisks(t, ctx, s.gw2, "web")
	wantFirstByte(t, s.disk, 1)
	run(t, ctx, "qemu-io", "-r", "-f", "raw", "-c", "read -P 66 0 4k", nbdURI(s.gw2, "web@encrypted"))

	testenv.Until(t, "the idle gateway has learned of the failover", func() bool {
		st, err := s.gateway.Client.Status(ctx)
		return err == nil && st.Groups[0].Replication != "on"
	})

	s.comesBack(t, ctx)
	waitDisks(t, ctx, s.gateway, "web")
	wantCPUs(t, ctx, s.gateway, 3)
	wantCPUs(t, ctx, s.gateway, 5, "--point", "encrypted")
}

// fillsAfterRestart leaves the node as a crash does just after a failover has created its clone. A
// real fill of this size is too fast to interrupt.
func (s moveSites) fillsAfterRestart(t *testing.T, ctx context.Context, group, clone string) {
	t.Helper()
	marker, place := filepath.Join(s.provider.Data, "failovers", group, clone+".filled"), filepath.Join(s.page.Dir, "unfilled.img")
	testenv.Eventually(t, "the first fill", func() error { return os.Remove(marker + ".backup") }) // it is written last

	if err := os.Remove(marker); err != nil {
		t.Fatal(err)
	}

	weir(t, ctx, s.provider, "clone", "delete", clone, "--force", "--yes")
	weir(t, ctx, s.provider, "snapshot", "serve", "web@good", "--writable", "--name", clone, "--place", "web="+place)
	if domain := weir(t, ctx, s.provider, "migrate", "domain", "--failover", "gw1/main"); !strings.Contains(domain, `protocol="nbd" name="web@`+clone) {
		t.Errorf("the machine must use an unfilled clone over NBD:\n%s", domain)
	}
	if err := s.provider.Kill(); err != nil {
		t.Fatal(err)
	}

	s.provider = start(t, ctx, s.provider.Spec)
	testenv.Eventually(t, "the fill after the restart", func() error {
		_, err := os.Stat(marker)
		return err
	})

	wantFirstByte(t, place, 1)
}
