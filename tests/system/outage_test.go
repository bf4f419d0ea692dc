package system

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestGuideOutage follows the page about a standby site that is gone. Meanwhile the write log
// overflows and the gateway is killed.
//
//weir:extra
func TestGuideOutage(t *testing.T) {
	t.Parallel()
	testenv.Need(t, "qemu-io")
	ctx := testContext(t, 5*time.Minute)
	node, gw := startTwoSites(t, ctx)
	disk := filepath.Join(t.TempDir(), "web.img")
	write := func() { run(t, ctx, "qemu-io", "-f", "raw", nbdURI(gw, "web"), "-c", "write -P 7 0 24M") }
	weir(t, ctx, gw, "disk", "add", "web", "raw", disk)
	waitDisks(t, ctx, gw, "web")

	testenv.Eventually(t, "the gateway sees the disk", func() error {
		_, err := gw.Metric(ctx, "weir_disk_clean", nil)
		return err
	})

	g := guide.Follow(t, ctx, weirBinary, "../runbooks/outage.md")
	g.On("gw", gw.Data)
	g.On("p1", node.Data)
	g.Replace("/srv/standby/web.img", disk)

	if err := node.Kill(); err != nil {
		t.Fatal(err)
	}

	before := time.Now()
	write()
	written := time.Now()
	g.Await("weir status", 9)
	g.AwaitAside("gw$ weir status", 0, "…", "do: check the provider nodes and the link; …", "…", "group main: replication on, point 1, lag 1s",
		"…", "raw web p1:/srv/standby/web.img unknown …", "…")
	g.AwaitAside("gw$ weir alert list", 0, "…", "ERROR provider_unreachable main, since …",
		"no provider has been reachable since …; the writes of the last 1s are on this gateway only", "…")

	for _, name := range []string{"weir_provider_reachable", "weir_node_reachable"} {
		if v, err := gw.Metric(ctx, name, nil); v != 0 || err != nil {
			t.Errorf("%s: %v, %v", name, v, err)
		}
	}

	for range 4 {
		write()
	}

	wantOldestWrite(t, ctx, gw, before, written)
	weir(t, ctx, gw, "volume", "resize", "web", "40M")
	g.Aside("gw$ weir snapshot create web@now", 3, "committing: waiting: group main: no provider has been reachable since …",
		"weir: …no provider is reachable (…); snapshot now was not created…", "…")
	g.Aside("gw$ weir wait web --timeout 1s", 7, "weir: timed out: not done after 1s: no provider has been reachable since …")

	if err := gw.Kill(); err != nil {
		t.Fatal(err)
	}

	gw = start(t, ctx, gw.Spec)
	wantOldestWrite(t, ctx, gw, before, written)
	if out := weir(t, ctx, gw, "status"); !strings.Contains(out, "disks: not known") || strings.Contains(out, "weir disk add") {
		t.Errorf("after a restart:\n%s", out)
	}

	start(t, ctx, node.Spec)
	g.Run("weir wait")
	g.AwaitAside("gw$ weir status --check", 0, "weir gw (gateway): ok", "…", "group main: replication on, point 1, lag none", "…")
	sameAsVolume(t, gw, "web", disk)
	g.AwaitAside("p1$ weir status", 0, "…", "group gw/main: replication on, point 1, lag none", "gateway gw is online; newest point …", "…")

	if err := gw.Stop(); err != nil {
		t.Fatal(err)
	}

	g.AwaitAside("p1$ weir status --check", 0, "weir p1 (provider): ok", "…", "gateway gw was stopped 1s ago; newest point …", "…")
}

// startTwoSites starts a cluster of one node, and a gateway with a small log that does not wait
// with its alert.
func startTwoSites(t *testing.T, ctx context.Context) (node, gateway *harness.Daemon) {
	t.Helper()
	c := &cluster{dir: t.TempDir()}
	certs, settings := filepath.Join(c.dir, "certs"), filepath.Join(c.dir, "gw.yaml")
	run(t, ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw")
	writeText(t, settings, "alerts: {rules: {provider_unreachable: {for: 0s}}}\n")
	listen, _, admin := c.placeOf(t, "p1")
	node = start(t, ctx, c.spec("p1", []string{"provider", "--listen", listen, "--certs", filepath.Join(certs, "p1"), "--admin", admin,
		"--bootstrap", "--replicas", "1"}))
	return node, start(t, ctx, c.spec("gw", []string{"gateway", "--config", settings, "--providers", listen, "--certs", filepath.Join(certs, "gw"),
		"--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", admin, "--volume", "web:32M", "--log-budget", "64M", "--epoch-bytes", "8M"}))
}

// wantOldestWrite checks that the log has overflowed, and that the lag counts from between two
// moments.
func wantOldestWrite(t *testing.T, ctx context.Context, gw *harness.Daemon, from, to time.Time) {
	t.Helper()
	least := time.Since(to).Seconds()
	st, err := gw.Client.Status(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if g, most := st.Groups[0], time.Since(from).Seconds(); !g.Rates.Overflow || g.LagSeconds < least || g.LagSeconds > most {
		t.Errorf("overflow %v, lag %.1f s; want an overflow, and %.1f to %.1f s", g.Rates.Overflow, g.LagSeconds, least, most)
	}
}
