package appliance

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// siteConfigs returns the settings of node n1, which begins a cluster, and of its gateway g1.
func siteConfigs(t *testing.T) (node, gateway config.Config) {
	t.Helper()
	pki := t.TempDir()
	a, err := certs.NewAuthority(filepath.Join(pki, "ca"), time.Now())
	if err != nil {
		t.Fatal(err)
	}

	for name, role := range map[string]certs.Role{"n1": certs.Node, "g1": certs.Gateway} {
		if _, err := a.Issue(filepath.Join(pki, name), role, name, time.Now()); err != nil {
			t.Fatal(err)
		}
	}

	node, gateway = testConfig(t), testConfig(t)
	node.Certs, node.Bootstrap, gateway.Certs = filepath.Join(pki, "n1"), true, filepath.Join(pki, "g1")
	return node, gateway
}

func TestFailoverOfARevokedGateway(t *testing.T) {
	pc, gc := siteConfigs(t)
	p := start(t, api.RoleProvider, pc)
	defer stop(t, p)

	gc.Providers, gc.Volumes = []string{p.Addresses().Provider}, []config.Volume{{
		Name:      "v",
		Size:      1 << 20,
		BlockSize: 4096,
	}}

	g := start(t, api.RoleGateway, gc)
	defer stop(t, g)

	if _, err := g.verifier.Wait(t.Context(), "v", quiet); err != nil {
		t.Fatal(err)
	}
	if _, err := rpc.NewRightsClient(p.cluster.Conn).Revoke(t.Context(), &rpc.RevokeRequest{Name: "g1"}); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "the gateway is not awaited", func() bool {
		st := p.overview.Status()
		return len(st.Groups) == 1 && st.Groups[0].Gateway.Text() == "gateway g1 was revoked" && !st.Groups[0].Awaited() && st.Health.State == api.HealthOK
	})

	in := api.FailoverRequest{Group: "g1/main", Disks: map[string]string{"v": filepath.Join(t.TempDir(), "v.img")}}
	if f, err := p.failovers.Failover(t.Context(), in, quiet); err != nil || f.State != api.FailoverDone {
		t.Errorf("failover: %+v, %v", f, err)
	}
}

func TestChangedReplicasAreTold(t *testing.T) {
	c, _ := siteConfigs(t)
	p := start(t, api.RoleProvider, c)
	if err := p.clusterNode.Raft.WaitReady(t.Context()); err != nil {
		t.Error(err)
	}

	stop(t, p)
	c.Replicas = 2
	p = start(t, api.RoleProvider, c)
	defer stop(t, p)

	testenv.Until(t, "a warning", func() bool {
		return slices.ContainsFunc(p.proc.EventLog.Since(0), func(e api.Event) bool {
			return strings.HasPrefix(e.Text, "replicas: 2 has no effect: this cluster was created with 3,")
		})
	})
}
