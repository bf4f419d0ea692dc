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
	"github.com/weirstor/weir/appliance/internal/daemon"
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

// A restored node gives its cluster the settings of the backup, and rebuilds a damaged copy of them from the cluster.
func TestBackupHasTheClusterSettings(t *testing.T) {
	ok, lost := ending(t, nil), t.TempDir()
	var want, archive bytes.Buffer
	fixture, err := os.ReadFile("testdata/cluster.json")
	ok(nil, errors.Join(err, json.Compact(&want, fixture), os.Mkdir(filepath.Join(lost, daemon.AdminDir), 0o700),
		os.WriteFile(filepath.Join(lost, backup.ClusterFile), fixture, 0o600), backup.Save(&archive, lost, "", time.Now())))
	c, _ := siteConfigs(t)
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
