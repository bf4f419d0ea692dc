package access

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
)

// testdata/defaults.json was written by release 0.5.0 for this volume.
var fixtureGroup, fixtureGateway, fixtureVolume = ident.UUID{1}, ident.UUID{2}, Volume{ID: ident.UUID{3}, Name: "web"}

// installDefaults creates a node's directory with the fixture, and returns the directory and the
// file's path and content.
func installDefaults(t *testing.T) (dir, path string, content []byte) {
	t.Helper()
	dir = t.TempDir()
	path = filepath.Join(dir, defaultsDir, fixtureGroup.String()+".json")
	content, err := os.ReadFile("testdata/defaults.json")
	if err := errors.Join(err, os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
		t.Fatal(err)
	}
	return dir, path, content
}

func TestDefaultsFormat(t *testing.T) {
	dir, _, _ := installDefaults(t)
	table, err := OpenCopy(durable.Files{}, dir, func(text string) { t.Error(text) })
	if err != nil {
		t.Fatal(err)
	}
	v := table.Volumes()
	if len(v) != 1 || v[0].ID != Key(fixtureGroup, fixtureVolume.ID) || v[0].Name != "web" || v[0].Rules.Sharing || !v[0].Rules.Empty() {
		t.Errorf("the fixture was read as %+v", v)
	}
}

// A damaged file without a checksum is refused. If the damage leaves it valid, the rules are right
// once the gateway has sent them again.
func TestDefaultsDamageSweep(t *testing.T) {
	dir, path, content := installDefaults(t)
	for i := range content {
		flipped := bytes.Clone(content)
		flipped[i] ^= 1

		for _, damaged := range [][]byte{flipped, content[:i]} {
			if err := errors.Join(os.RemoveAll(path+recordfile.BackupSuffix), os.WriteFile(path, damaged, 0o600)); err != nil {
				t.Fatal(err)
			}

			table, err := OpenCopy(durable.Files{}, dir, func(text string) { t.Error(text) })
			if errors.Is(err, ErrDamaged) {
				continue
			}
			if err == nil {
				_, _, err = table.copyRules(fixtureGroup, fixtureGateway, []Volume{fixtureVolume})
			}
			if err != nil {
				t.Fatalf("%q: %v", damaged, err)
			}
			if r := table.Rules(Key(fixtureGroup, fixtureVolume.ID)); r.Sharing || r.ReadOnly || !r.Empty() {
				t.Errorf("%q gives the rules %+v", damaged, r)
			}
		}
	}
}
