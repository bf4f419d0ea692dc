package appliance

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/backup"
	"github.com/weirstor/weir/appliance/internal/daemon"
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
