package appliance

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/backup"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// A system restored from a backup has the original's certificate, and so the same identity.
func TestBackupMakesTheSame(t *testing.T) {
	c := testConfig(t)
	certificate := func() []byte {
		t.Helper()
		b, err := os.ReadFile(filepath.Join(daemon.CertsDir(c), "gateway", "node.crt"))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}

	s := start(t, api.RoleAll, c)
	want := certificate()
	var b bytes.Buffer
	err := s.overview.Backup(&b)
	stop(t, s)
	c.Data = filepath.Join(t.TempDir(), "new")

	if _, lerr := backup.Load(&b, c.Data); err != nil || lerr != nil {
		t.Fatal(errors.Join(err, lerr))
	}

	stop(t, start(t, api.RoleAll, c))
	if !bytes.Equal(certificate(), want) {
		t.Error("it has another certificate")
	}
}

// A restored node gives its cluster the settings of the backup, and rebuilds a damaged copy of them
// from the cluster.
func TestBackupHasTheClusterSettings(t *testing.T) {
	ok, lost := ending(t, nil), t.TempDir()
	var want, archive bytes.Buffer
	fixture, err := os.ReadFile("testdata/cluster.json")
	ok(nil, errors.Join(err, json.Compact(&want, fixture), os.Mkdir(filepath.Join(lost, daemon.AdminDir), 0o700),
		os.WriteFile(filepath.Join(lost, backup.ClusterFile), fixture, 0o600), backup.Save(&archive, lost, "", time.Now())))
	c, _ := siteConfigs(t)
	c.DiskPlaces = nil // the backup's standby directory is not a temporary one
	ok(backup.Load(&archive, c.Data))
	defer stop(t, start(t, api.RoleProvider, c))

	file := filepath.Join(c.Data, backup.ClusterFile)
	for range 2 {
		testenv.Eventually(t, "the node has written the settings", func() error {
			if got, err := os.ReadFile(file); !bytes.Equal(got, want.Bytes()) {
				return fmt.Errorf("it has %s: %v", got, err)
			}
			return nil
		})
		ok(nil, os.Truncate(file, 10))
	}
}

// A node that replaces a lost one refuses a revoked certificate from its start, and locks a group
// again when its gateway has sent it.
//
//weir:extra
func TestBackupHasRevocationsAndLocks(t *testing.T) {
	ctx, ok := t.Context(), ending(t, nil)
	c, gatewayConfig := siteConfigs(t)
	c.Listen = testenv.Address(t)
	gatewayConfig.Providers = []string{c.Listen}
	stolen := filepath.Join(t.TempDir(), "stolen")
	authority, err := certs.OpenAuthority(filepath.Join(filepath.Dir(c.Certs), "ca"))
	ok(nil, err)
	ok(authority.Issue(stolen, certs.Gateway, "stolen", time.Now()))

	callAsThief := func() error {
		identity, err := certs.Open(stolen)
		ok(nil, err)
		conn, err := rpc.Dial(rpc.ClientOptions{Addresses: gatewayConfig.Providers, TLS: identity.TLS()})
		ok(nil, err)
		defer conn.Close()
		_, err = rpc.NewProviderClient(conn).Status(ctx, &rpc.StatusRequest{})
		return err
	}

	node := start(t, api.RoleProvider, c)
	gateway := start(t, api.RoleGateway, gatewayConfig)
	ok(gateway.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "v", Size: 1 << 20}))
	ok(gateway.points.CreateSnapshot(ctx, "main", "first"))
	stop(t, gateway)
	ok(nil, callAsThief())
	ok(node.API().Rights.Revoke(ctx, api.Revocation{Name: "stolen", Role: "gateway"}))
	ok(node.policies.SetLock(ctx, "g1/main", api.LockSet{Days: 30, QuotaBytes: 64 << 20}))
	ok(node.cluster.Refresh(ctx))

	for range 2 { // the second backup is made while the lock is pending
		var archive bytes.Buffer
		ok(nil, node.overview.Backup(&archive))
		stop(t, node)
		c.Data = filepath.Join(t.TempDir(), "new")
		ok(backup.Load(&archive, c.Data))
		node = start(t, api.RoleProvider, c)
		ending(t, rpc.ErrRevoked)(nil, callAsThief())
		testenv.Eventually(t, "the backup is applied", func() error {
			_, err := os.Stat(filepath.Join(c.Data, backup.ClusterFile))
			return err
		})
	}
	defer stop(t, node)
	defer stop(t, start(t, api.RoleGateway, gatewayConfig))

	testenv.Until(t, "the group is locked", func() bool {
		l, _ := node.policies.Lock(ctx, "g1/main")
		return l.Days == 30 && l.QuotaBytes == 64<<20
	})
}
