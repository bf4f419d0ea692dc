package browser

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/tests/harness"
)

// A gateway is gone, and its group is failed over on the page of a provider.
//
//weir:full-only
func TestFailover(t *testing.T) {
	need(t)
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()
	dir := t.TempDir()
	certs := filepath.Join(dir, "certs")
	if _, err := harness.Run(ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw"); err != nil {
		t.Fatal(err)
	}
	p1 := start(t, ctx, "p1", "provider", "--listen", "127.0.0.1:0", "--certs", filepath.Join(certs, "p1"), "--admin", "127.0.0.1:0", "--bootstrap")
	gw := start(t, ctx, "gw", "gateway", "--providers", p1.Addresses.Provider, "--certs", filepath.Join(certs, "gw"), "--nbd", "127.0.0.1:0",
		"--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--volume", "vm1:8M", "--disk", "vm1:raw:"+filepath.Join(dir, "vm1.img"))
	if _, err := harness.Run(ctx, weirBinary, "wait", "vm1", "--data", gw.Data); err != nil {
		t.Fatal(err)
	}
	play(t, ctx, "failover", map[string]any{"base": "http://" + p1.Addresses.Admin, "setup": setupURL(t, p1), "gateway": gw.PID()})
}
