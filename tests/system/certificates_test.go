package system

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// enrolled is a cluster whose members joined by token and have separate clocks: the nodes, and
// gateway gw with volume v.
type enrolled struct {
	*cluster
	t   *testing.T
	ctx context.Context
}

func startEnrolled(t *testing.T, ctx context.Context, nodes ...string) enrolled {
	e := enrolled{&cluster{nodes: map[string]*harness.Daemon{}, dir: t.TempDir(), clocks: true}, t, ctx}
	run(t, ctx, weirBinary, "cluster", "init", "--data", filepath.Join(e.dir, "p1"), "--name", "p1")

	for _, name := range nodes {
		addr := testenv.Address(t)
		how := []string{"--bootstrap"}
		if name != "p1" {
			how = e.entering("node", name)
		}
		e.setClock(t, name, 0)
		e.nodes[name] = start(t, ctx, e.spec(name, append([]string{"provider", "--listen", addr, "--admin", "127.0.0.1:0"}, how...)))
	}

	e.gateway = e.startGateway("gw", append(e.entering("gateway", "gw"), "--volume", "v:16M")...)
	testenv.Eventually(t, "all nodes vote", func() error { return e.voters(ctx, len(nodes)) })
	e.replicates(e.gateway, 1)
	return e
}

func (e enrolled) entering(role, name string) []string {
	var made api.JoinToken
	if err := json.Unmarshal([]byte(weir(e.t, e.ctx, e.nodes["p1"], "cluster", "token", "--role", role, "--json")), &made); err != nil {
		e.t.Fatal(err)
	}
	return []string{"--name", name, "--token", made.Token}
}

func (e enrolled) startGateway(name string, flags ...string) *harness.Daemon {
	e.setClock(e.t, name, 0)
	return start(e.t, e.ctx, e.spec(name, append([]string{"gateway", "--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--epoch", "200ms"}, flags...)))
}

func (e enrolled) replicates(d *harness.Daemon, seed uint64) {
	e.t.Helper()
	write(e.t, d, pattern(seed, 4096), 0)
	testenv.Eventually(e.t, "a write is committed", func() error {
		_, err := harness.Run(e.ctx, weirBinary, "wait", "v", "--data", d.Data)
		return err
	})
}

func (e enrolled) stop(daemons ...*harness.Daemon) {
	for _, d := range daemons {
		if err := d.Stop(); err != nil {
			e.t.Fatal(err)
		}
	}
}

// servesAlone waits until the gateway reports why replication is off, and checks that it still
// serves writes.
func (e enrolled) servesAlone(reason string) {
	e.t.Helper()
	testenv.Eventually(e.t, "the gateway tells why", func() error {
		out, _ := harness.Run(e.ctx, weirBinary, "status", "--data", e.gateway.Data)
		if text := strings.Join(strings.Fields(out), " "); !strings.Contains(text, "replication is off") || !strings.Contains(text, reason) {
			return errors.New(out)
		}
		e.t.Log(out)
		return nil
	})
	write(e.t, e.gateway, pattern(9, 4096), 4096)
	reads(e.t, e.gateway, pattern(9, 4096), 4096)
}

// Certificates are renewed at half their lifetime while the cluster runs, and after expiry if
// everything was switched off.
//
//weir:extra
func TestCertificatesRenewThemselves(t *testing.T) {
	const day = 24 * time.Hour
	ctx := testContext(t, 4*time.Minute)
	e := startEnrolled(t, ctx, "p1")
	after := func(d time.Duration) {
		e.setClock(t, "p1", d)
		e.setClock(t, "gw", d)
	}

	after(400 * day)
	for _, name := range []string{"p1", "gw"} {
		testenv.Eventually(t, name+" is renewed", func() error {
			_, err := certs.Load(filepath.Join(e.dir, name, "certs"), time.Now().Add(1100*day))
			return err
		})
	}

	after(740 * day) // the first certificates have expired: new connections need the renewed ones, without a node restart
	e.stop(e.gateway)
	e.gateway = restarted(t, ctx, e.gateway)
	e.replicates(e.gateway, 2)

	weir(t, ctx, e.gateway, "group", "mode", "sync")
	e.stop(e.gateway, e.nodes["p1"])
	after(2000 * day)
	e.gateway = restarted(t, ctx, e.gateway)
	e.servesAlone("has expired")
	p1 := restarted(t, ctx, e.nodes["p1"])
	e.replicates(e.gateway, 3)
	verified(t, ctx, e.gateway)

	testenv.Eventually(t, "mode sync holds again", func() error {
		st, err := e.gateway.Client.Status(ctx)
		if err == nil && (st.Groups[0].Mode.Degraded || st.Groups[0].Mode.DegradeAfter != 0) {
			err = fmt.Errorf("%+v", st.Groups[0].Mode)
		}
		return err
	})

	log := weir(t, ctx, p1, "audit", "--who", "gateway/gw")
	t.Log(log)

	for _, action := range []string{"enroll", "openSession", "renewCertificate"} {
		if !strings.Contains(log, action) {
			t.Errorf("the provider's audit log has no %s of the gateway", action)
		}
	}
}

//weir:extra
func TestGuideCertificates(t *testing.T) {
	ctx := testContext(t, 5*time.Minute)
	e := startEnrolled(t, ctx, "p1", "p2")
	p1, g := e.nodes["p1"], guide.Follow(t, ctx, weirBinary, "certificates.md")
	g.On("p1", p1.Data)
	t.Log(g.Await("cluster certificates", 0))
	run(t, ctx, weirBinary, "cluster", "init", "--out", filepath.Join(g.Dir, "certs"), "--nodes", "p1", "--gateways", "gw")
	g.Run("cert renew")

	g.Run("revoke gw")
	e.servesAlone("was revoked")
	e.stop(e.gateway)
	words := strings.Fields(g.Aside("p1$ weir cluster token --role gateway --name gw", 0, "…"))
	g.Replace("TOKEN", words[slices.IndexFunc(words, func(w string) bool { _, err := enroll.Parse(w); return err == nil })])
	g.Replace("/var/lib/weir", e.gateway.Data)
	g.Aside("gw$ mv /var/lib/weir/certs /var/lib/weir/certs.revoked", 0)
	g.Aside("gw$ weir cluster join TOKEN --data /var/lib/weir --name gw", 0, "…")
	e.gateway = restarted(t, ctx, e.gateway)
	e.replicates(e.gateway, 2)

	g.Run("revoke p2")
	e.replicates(e.gateway, 3)
	e.stop(e.nodes["p2"])
	g.Replace("/var/lib/weir", p1.Data)
	g.Aside("p1$ weir cert issue --ca /var/lib/weir/certs --out gw2 --role gateway --name gw2", 0, "…")
	second := e.startGateway("gw2", "--certs", filepath.Join(g.Dir, "gw2"), "--providers", p1.Addresses.Provider, "--volume", "v:16M")
	e.replicates(second, 4)
	e.stop(second)

	g.Run("cert authority")
	e.stop(p1, e.gateway)

	for _, name := range []string{"p1", "gw"} {
		dir := filepath.Join(e.dir, name, "certs")
		if err := errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(filepath.Join(g.Dir, "new", name)))); err != nil {
			t.Fatal(err)
		}
	}

	p1 = restarted(t, ctx, p1)
	e.gateway = restarted(t, ctx, e.gateway)
	e.replicates(e.gateway, 5)
	verified(t, ctx, e.gateway)
	t.Log(weir(t, ctx, p1, "audit"))
}

// A group stays with its running gateway until a provider grants it to another one.
func TestGroupOfARunningGateway(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	s := startSite(t, ctx, "--volume", "v:16M")
	write(t, s.gateway, pattern(1, 4096), 0)
	weir(t, ctx, s.gateway, "wait", "v")

	second := s.startGateway(t, ctx, "gw2")
	for advice, args := range map[string][]string{
		"weir group grant gw1/main --to gw2": {"group", "restore", "--from", "gw1/main"},
		"at a provider":                      {"group", "grant", "gw1/main", "--to", "gw2"},
	} {
		out, err := harness.Run(ctx, slices.Concat([]string{weirBinary}, args, []string{"--data", second.Data})...)
		if t.Log(out); err == nil || !strings.Contains(out, advice) {
			t.Errorf("%v: %v", args, err)
		}
	}

	write(t, s.gateway, pattern(2, 4096), 0)
	weir(t, ctx, s.gateway, "wait", "v")
	weir(t, ctx, s.provider, "group", "grant", "gw1/main", "--to", "gw2")
	weir(t, ctx, second, "group", "restore", "--from", "gw1/main")
	reads(t, second, pattern(2, 4096), 0)
}
