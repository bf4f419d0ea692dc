package system

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestEnterByToken creates a cluster and joins two nodes and a gateway by token, each in a
// different way from the guide, without copying certificates. The cluster must then commit points
// and refuse a used token.
//
//weir:extra
func TestEnterByToken(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	c := &cluster{nodes: map[string]*harness.Daemon{}, dir: t.TempDir()}
	data := func(name string) string { return filepath.Join(c.dir, name) }

	provider := func(name string, args ...string) {
		addr := testenv.Address(t)
		c.nodes[name] = start(t, ctx, c.spec(name, append([]string{"provider", "--listen", addr, "--admin", "127.0.0.1:0"}, args...)))
	}

	run(t, ctx, weirBinary, "cluster", "init", "--data", data("p1"), "--name", "p1")
	provider("p1", "--bootstrap")

	token := func(role string) string {
		out := run(t, ctx, weirBinary, "cluster", "token", "--data", data("p1"), "--role", role, "--ttl", "10m", "--json")
		var made api.JoinToken
		if err := json.Unmarshal([]byte(out), &made); err != nil || made.Token == "" {
			t.Fatalf("%v in %s", err, out)
		}
		return made.Token
	}

	used := token("node")
	out := run(t, ctx, weirBinary, "cluster", "join", used, "--data", data("p2"), "--name", "p2")
	if !strings.Contains(out, "/node/p2") {
		t.Errorf("join printed %q", out)
	}

	provider("p2")
	provider("p3", "--name", "p3", "--token", token("node"))
	c.gateway = start(t, ctx, c.spec("gateway", []string{"gateway", "--name", "gw", "--token", token("gateway"), "--nbd", "127.0.0.1:0",
		"--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--epoch", "200ms", "--volume", crashVolumes[0] + ":32M"}))

	dev := dialNBD(t, c.gateway, crashVolumes[0])
	if err := dev.WriteAt(make([]byte, 4096), 4096, true); err != nil {
		t.Fatal(err)
	}

	waitDisks(t, ctx, c.gateway, crashVolumes[0])
	testenv.Eventually(t, "three nodes vote", func() error { return c.voters(ctx, 3) })

	_, err := harness.Run(ctx, weirBinary, "cluster", "join", used, "--data", data("p9"), "--name", "p9")
	if err == nil || !strings.Contains(err.Error(), "node p2 has used it") {
		t.Errorf("a used token: %v", err)
	}
	if list := run(t, ctx, weirBinary, "cluster", "token", "list", "--data", data("p3")); !strings.Contains(list, "used by p2") {
		t.Errorf("tokens: %s", list)
	}

	_, err = harness.Run(ctx, weirBinary, "cluster", "token", "--data", data("gateway"))
	if err == nil || !strings.Contains(err.Error(), "provider") {
		t.Errorf("a token made at a gateway: %v", err)
	}

	other := c.leader(t, ctx)
	run(t, ctx, weirBinary, "cluster", "transfer", "--data", data("gateway"))

	testenv.Eventually(t, "another node leads", func() error {
		if now := c.leader(t, ctx); now == other {
			return errSame
		}
		return nil
	})
}
