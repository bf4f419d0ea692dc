package system

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// unreachableName returns an address at which nothing listens. Its name needs no DNS, and in
// capitals it is not exempt from the proxy.
func unreachableName(t *testing.T) string {
	_, port, _ := net.SplitHostPort(testenv.Address(t))
	return "LOCALHOST:" + port
}

func joinToken(t *testing.T, node *harness.Daemon, role string) string {
	t.Helper()
	out := weir(t, t.Context(), node, "cluster", "token", "--role", role)
	return strings.Fields(out[strings.Index(out, "weir-join-"):])[0]
}

// TestEveryConnectionUsesTheProxy runs two nodes and a gateway that can reach each other only
// through a web proxy.
func TestEveryConnectionUsesTheProxy(t *testing.T) {
	ctx, c := testContext(t, 2*time.Minute), &cluster{dir: t.TempDir(), clocks: true}
	name1, name2 := unreachableName(t), unreachableName(t)
	routes := map[string]string{name1: testenv.Address(t), name2: testenv.Address(t)}
	proxy := testenv.WebProxy(t, "me:hush", routes)
	daemon := func(name string, args ...string) *harness.Daemon {
		c.setClock(t, name, 0)
		spec := c.spec(name, append(args, "--admin", "127.0.0.1:0", "--name", name))
		spec.Env = append(spec.Env, "HTTPS_PROXY=http://me:hush@"+proxy, "NO_PROXY=", "no_proxy=")
		return start(t, ctx, spec)
	}

	run(t, ctx, weirBinary, "cluster", "init", "--data", filepath.Join(c.dir, "p1"), "--name", "p1")
	p1 := daemon("p1", "provider", "--bootstrap", "--replicas", "2", "--listen", routes[name1], "--advertise", name1)
	p2 := daemon("p2", "provider", "--token", joinToken(t, p1, "node"), "--listen", routes[name2], "--advertise", name2)
	token := joinToken(t, p2, "gateway")

	refused := exec.CommandContext(ctx, weirBinary, "cluster", "join", token, "--data", filepath.Join(c.dir, "gw"), "--name", "gw")
	refused.Env = append(os.Environ(), "HTTPS_PROXY=http://"+proxy, "NO_PROXY=", "no_proxy=")
	if out, err := refused.CombinedOutput(); err == nil || !strings.Contains(string(out), "through the proxy "+proxy) {
		t.Errorf("joining without the proxy's password: %v\n%s", err, out)
	}

	gw := daemon("gw", "gateway", "--token", token, "--nbd", "127.0.0.1:0", "--iscsi", "off", "--volume", "web:8M")
	weir(t, ctx, gw, "snapshot", "create", "web@first")
	testenv.Eventually(t, "Raft lets p2 lead", func() error {
		_, err := harness.Run(ctx, weirBinary, "cluster", "transfer", "p2", "--admin", p1.Addresses.Admin)
		return err
	})

	for _, name := range []string{"p1", "p2", "gw"} {
		c.setClock(t, name, 400*24*time.Hour)
	}

	testenv.Eventually(t, "the gateway renews its certificate", func() error {
		if b, err := os.ReadFile(gw.Log); !strings.Contains(string(b), "certificate.renewed") {
			return errors.Join(err, errors.New("not in its log"))
		}
		return nil
	})
}

// TestJoinBehindForwardedPorts joins a node whose own address, which its tokens carry, is
// unreachable from outside.
func TestJoinBehindForwardedPorts(t *testing.T) {
	ctx, c := testContext(t, time.Minute), &cluster{dir: t.TempDir()}
	inside, outside := unreachableName(t), testenv.Address(t)
	proxy := testenv.WebProxy(t, "me:hush", map[string]string{inside: outside}) // only the node itself reaches inside
	run(t, ctx, weirBinary, "cluster", "init", "--data", filepath.Join(c.dir, "p1"), "--name", "p1")
	spec := c.spec("p1", []string{"provider", "--bootstrap", "--replicas", "1", "--listen", outside, "--advertise", inside, "--admin", "127.0.0.1:0"})
	spec.Env = []string{"HTTPS_PROXY=http://me:hush@" + proxy, "NO_PROXY=", "no_proxy="}
	p1 := start(t, ctx, spec)

	for _, name := range []string{"HTTPS_PROXY", "https_proxy"} {
		t.Setenv(name, "")
	}

	join := []string{weirBinary, "cluster", "join", joinToken(t, p1, "gateway"), "--data", filepath.Join(c.dir, "ga"), "--name", "ga"}
	if out, err := harness.Run(ctx, join...); err == nil || !strings.Contains(out, "--via") {
		t.Errorf("joining at the token's address: %v\n%s", err, out)
	}
	if out := run(t, ctx, append(join, "--via", outside)...); !strings.Contains(out, fmt.Sprintf("--providers %s\n", outside)) {
		t.Errorf("the advice omits the outside address:\n%s", out)
	}

	gb := start(t, ctx, c.spec("gb", []string{"gateway", "--name", "gb", "--token", joinToken(t, p1, "gateway"), "--providers", outside,
		"--admin", "127.0.0.1:0", "--nbd", "127.0.0.1:0", "--iscsi", "off", "--volume", "web:8M"}))
	weir(t, ctx, gb, "snapshot", "create", "web@first")
}
