package browser

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// twoSites is the home gateway gw1, the node p1, and the gateway gw2, which is in no site yet.
type twoSites struct {
	t            *testing.T
	ctx          context.Context
	p1, gw1, gw2 *harness.Daemon
}

// startTwoSites gives each volume of gw1 its own group and a standby disk.
func startTwoSites(t *testing.T, ctx context.Context, volumes ...string) *twoSites {
	s := &twoSites{t: t, ctx: ctx}
	certs := filepath.Join(t.TempDir(), "certs")
	s.weir("cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw1,gw2")

	s.p1 = start(t, ctx, "p1", "provider", "--listen", "127.0.0.1:0", "--certs", filepath.Join(certs, "p1"),
		"--admin", "127.0.0.1:0", "--bootstrap", "--disk-places", t.TempDir())
	gateway := func(name string) *harness.Daemon {
		return start(t, ctx, name, "gateway", "--providers", s.p1.Addresses.Provider, "--certs", filepath.Join(certs, name),
			"--nbd", testenv.Address(t), "--iscsi", testenv.Address(t), "--admin", testenv.Address(t))
	}
	s.gw1 = gateway("gw1")
	s.gw2 = gateway("gw2")

	for _, volume := range volumes {
		s.weir("volume", "create", volume, "4M", "--protect", "--nbd", "--host", "127.0.0.1", "--data", s.gw1.Data)
	}
	return s
}

func (s *twoSites) weir(args ...string) {
	s.t.Helper()
	if _, err := harness.Run(s.ctx, append([]string{weirBinary}, args...)...); err != nil {
		s.t.Fatal(err)
	}
}

func (s *twoSites) facts() map[string]any {
	return map[string]any{
		"base":      "http://" + s.p1.Addresses.Admin,
		"setup":     setupURL(s.t, s.p1),
		"homeSetup": setupURL(s.t, s.gw1),
		"home":      s.gw1.Addresses.NBD,
		"standby":   s.gw2.Addresses.NBD,
	}
}

// actions loses the home only when the named volumes have been replicated.
func (s *twoSites) actions(volumes ...string) map[string]func() {
	return map[string]func(){
		"lose the home": func() {
			for _, volume := range volumes {
				s.weir("wait", volume, "--data", s.gw1.Data)
			}
			kill(s.t, s.gw1)
		},
		"start the home": func() {
			restarted, err := s.gw1.Restart(s.ctx)
			if err != nil {
				s.t.Fatal(err)
			}
			s.t.Cleanup(func() { kill(s.t, restarted) })
		},
	}
}
