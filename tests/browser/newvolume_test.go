package browser

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/tests/harness"
)

// A gateway's form creates a volume with a standby disk at a node. The volume is migrated, and the
// migration is closed.
//
//weir:extra
func TestNewVolume(t *testing.T) {
	need(t, "qemu-io")
	ctx, cancel := context.WithTimeout(context.Background(), scenarioTimeout)
	defer cancel()

	certs, standby := filepath.Join(t.TempDir(), "certs"), t.TempDir()
	unusable := filepath.Join(t.TempDir(), "with\ttab") // it is offered, and refused only after the volume exists
	if err := os.Mkdir(unusable, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := harness.Run(ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", "p1", "--gateways", "gw"); err != nil {
		t.Fatal(err)
	}

	node := start(t, ctx, "p1", "provider", "--listen", "127.0.0.1:0", "--certs", filepath.Join(certs, "p1"), "--admin", "127.0.0.1:0", "--bootstrap",
		"--disk-places", standby, "--disk-places", unusable)
	gw := start(t, ctx, "gw", "gateway", "--providers", node.Addresses.Provider, "--certs", filepath.Join(certs, "gw"),
		"--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0")
	facts := map[string]any{
		"base":     "http://" + gw.Addresses.Admin,
		"setup":    setupURL(t, gw),
		"standby":  standby,
		"unusable": unusable,
	}

	playWith(t, ctx, "newvolume", facts, map[string]func(){
		"healthy": func() { awaitHealth(t, ctx, api.HealthOK, gw, node) },
	})
}

func awaitHealth(t *testing.T, ctx context.Context, want string, daemons ...*harness.Daemon) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	for _, d := range daemons {
		for {
			st, err := d.Client.Status(ctx)
			if st.Health.State == want {
				break
			}
			if backoff.Sleep(ctx, 100*time.Millisecond) != nil {
				t.Errorf("%s is not %s: %+v, %v", st.Role, want, st.Health, err)
				return
			}
		}
	}
}
