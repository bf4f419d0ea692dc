package disk

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
)

// The record of a detached disk is read and written as in testdata/left.json, which has the format
// of docs/dev/formats/store.md.
func TestLeftFormat(t *testing.T) {
	fixture, err := os.ReadFile("testdata/left.json")
	dir, v := t.TempDir(), ident.VolumeID{UUID: ident.NewUUID()}
	path := filepath.Join(dir, v.String()+".left")
	if err == nil {
		err = os.WriteFile(path, fixture, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}

	l, err := ReadLeft(vfs.Default, dir, v)
	if err != nil || l.ID.String() != "2e95123b-d7a4-4fde-b55e-2c649fc2afdb" || l.Kind != Raw || l.Place != "/srv/standby/web.img" || l.Point.End != 124 ||
		!l.Time.Equal(time.Date(2026, 12, 27, 14, 5, 12, 5e8, time.UTC)) {
		t.Fatalf("%+v, %v", l, err)
	}

	r, side := records{
		fs:   vfs.Default,
		dir:  dir,
		spec: Spec{ID: l.ID, Kind: l.Kind, Place: l.Place, Volume: v},
	}, sidecar{Phase: phaseClean}

	side.From.Point = l.Point
	if err := r.storeLeft(&side); err != nil {
		t.Fatal(err)
	}

	written, err := os.ReadFile(path)
	if want, _, _ := bytes.Cut(fixture, []byte(`"time"`)); err != nil || !bytes.HasPrefix(written, want) || bytes.Equal(written, fixture) {
		t.Errorf("wrote %s, want %s and the present time: %v", written, want, err)
	}
}
