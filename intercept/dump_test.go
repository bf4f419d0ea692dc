package intercept

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/intercept/firstsync"
)

// Dump prints each kind of file in a group's directory, and modifies none of them.
func TestDumpEachFormat(t *testing.T) {
	dir := t.TempDir()
	image := filepath.Join(dir, "image")
	if err := os.WriteFile(image, bytes.Repeat([]byte{7}, 3*firstsync.UnitBytesMin), 0o600); err != nil {
		t.Fatal(err)
	}

	folder := filepath.Join(dir, "group")
	opt := Options{LogBudget: 16 << 20, pieceMin: firstsync.UnitBytesMin, pieceMax: firstsync.UnitBytesMin}
	g, err := Create(folder, opt)
	if err != nil {
		t.Fatal(err)
	}

	v, err := g.CreateVolume(VolumeSpec{Name: "v", BlockSize: 512, Adopt: image})
	if err != nil {
		t.Fatal(err)
	}

	e := next(t, g)
	commit(t, g, e)
	mustWrite(t, v, 1000, fill(1, 3000))
	g.SetReplication(false) // from here on the last point is kept by a shadow
	awaitDestaged(t, g, seal(t, g, ""))

	var out bytes.Buffer
	if err := Dump(&out, folder); err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{
		`slot 0: generation`, `log-000000\.seg`, `redo-\d\nredo, format 1: .* record \d+ makes of 1 blocks`, `  volume 0 block 0: [0-9a-f]{16}\n`,
		`first sync, format 1, as of record \d+: volume of 196608 bytes in units of 65536; 131072 bytes to do of 196608`,
		`  65536 to 196608`, `base-\S+\.leaf\nleaf table, format 2; blocks of 4096 bytes without an entry are not known yet\n  blocks 0 to 15`,
		`shadow-\S+\.leaf\nleaf table`,
	} {
		if !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("no %q in:\n%s", want, out.String())
		}
	}

	var leaves bytes.Buffer
	if err := os.WriteFile(filepath.Join(dir, "odd.leaf"), []byte("WEIRLEAF"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Dump(&leaves, filepath.Join(dir, "odd.leaf")); err == nil || !strings.Contains(err.Error(), "odd.leaf") {
		t.Errorf("a leaf table that is none: %v", err)
	}
	if err := Dump(&leaves, dir); err == nil {
		t.Error("a folder without a group was printed")
	}

	closeGroup(t, g)
}
