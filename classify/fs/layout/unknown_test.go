package layout

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
)

// patched is a view with some bytes replaced.
type patched struct {
	fs.View
	at    int64
	bytes []byte
}

func (p patched) ReadAt(b []byte, off int64) error {
	err := p.View.ReadAt(b, off)
	for i, c := range p.bytes {
		if at := p.at + int64(i) - off; at >= 0 && at < int64(len(b)) {
			b[at] = c
		}
	}
	return err
}

// TestUnknownFeatures sets each feature bit that changes where files are: a file system with an
// unknown one must not be opened.
func TestUnknownFeatures(t *testing.T) {
	for _, c := range []struct {
		kind, debian, tool string
		args               []string
		at                 int64 // of the 32 bits
		order              binary.ByteOrder
		known              uint32
	}{
		{"ext4", "e2fsprogs", "mkfs.ext4", []string{"-q", "-F"}, 1024 + 0x60, binary.LittleEndian, 0x3e7d6},
		{"xfs", "xfsprogs", "mkfs.xfs", []string{"-q", "-f"}, 216, binary.BigEndian, 0xef},
	} {
		t.Run(c.kind, func(t *testing.T) {
			const size = 320 << 20
			path := fstest.Empty(t, size)
			fstest.Tool(t, c.debian, c.tool, append(c.args, path)...)

			view := fstest.Open(t, path)
			var raw [4]byte
			if err := view.ReadAt(raw[:], c.at); err != nil {
				t.Fatal(err)
			}

			set := c.order.Uint32(raw[:])
			for bit := uint32(1); bit != 0; bit <<= 1 {
				b := make([]byte, 4)
				c.order.PutUint32(b, set|bit)
				l, err := Find(patched{view, c.at, b}, size, false, nil)
				if err != nil {
					t.Fatal(err)
				}
				if got, want := l.Name() == c.kind, (set|c.known)&bit != 0; got != want {
					t.Errorf("feature %#x: found %q, known %t", bit, l.Name(), want)
				}
			}
		})
	}
}

// TestJournalThatIsNotReplayed checks that fast commits, and a journal or log on another device,
// are reported as not replayed.
func TestJournalThatIsNotReplayed(t *testing.T) {
	const size = 320 << 20
	why := func(t *testing.T, v fs.View) string {
		t.Helper()
		l, err := Find(v, size, true, nil)
		if err != nil || len(l.Systems) != 1 {
			t.Fatalf("found %+v, %v", l, err)
		}
		return l.Systems[0].Replayed.Cut
	}

	t.Run("fast commits", func(t *testing.T) {
		path := fstest.Empty(t, size)
		fstest.Tool(t, "e2fsprogs", "mkfs.ext4", "-q", "-F", "-O", "fast_commit", path)
		dir, unmount := fstest.Mount(t, path, "ext4")
		f, err := os.Create(filepath.Join(dir, "ledger.txt"))
		if err != nil {
			t.Fatal(err)
		}

		for i := range 8 {
			if _, err := fmt.Fprintln(f, i); err != nil {
				t.Fatal(err)
			}
			if err := f.Sync(); err != nil {
				t.Fatal(err)
			}
		}

		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if got := why(t, fstest.Open(t, path)); !strings.Contains(got, "newer kind") {
			t.Errorf("mounted: %q", got)
		}

		unmount()
		if got := why(t, fstest.Open(t, path)); got != "" {
			t.Errorf("unmounted: %q", got)
		}
	})

	t.Run("journal elsewhere", func(t *testing.T) {
		path := fstest.Empty(t, size)
		fstest.Tool(t, "e2fsprogs", "mkfs.ext4", "-q", "-F", path)
		v := fstest.Open(t, path)
		var features [4]byte
		if err := v.ReadAt(features[:], 1024+0x60); err != nil {
			t.Fatal(err)
		}

		features[0] |= 4 // wants recovery
		elsewhere := patched{patched{v, 1024 + 0x60, features[:]}, 1024 + 0xe0, make([]byte, 4)}
		if got := why(t, elsewhere); !strings.Contains(got, "another device") {
			t.Errorf("told: %q", got)
		}
	})

	t.Run("log elsewhere", func(t *testing.T) {
		path, log := fstest.Empty(t, size), fstest.Empty(t, 64<<20)
		fstest.Tool(t, "xfsprogs", "mkfs.xfs", "-q", "-f", "-l", "logdev="+log, path)
		if got := why(t, fstest.Open(t, path)); !strings.Contains(got, "another device") {
			t.Errorf("told: %q", got)
		}
	})
}

// TestHiddenVolumes reads the metadata of a group with a thin pool: its data looks like a linear
// volume, and is none.
func TestHiddenVolumes(t *testing.T) {
	const text = `vg0 {
extent_size = 8192
physical_volumes { pv0 { id = "abc" pe_start = 2048 } }
logical_volumes {
root { id = "1" status = ["READ", "WRITE", "VISIBLE"] segment1 { start_extent = 0 extent_count = 4 type = "striped" stripe_count = 1 stripes = [ "pv0", 0 ] } }
data_tdata { id = "2" status = ["READ", "WRITE"] segment1 { start_extent = 0 extent_count = 4 type = "striped" stripe_count = 1 stripes = [ "pv0", 4 ] } }
later { id = "3" status = ["READ", "VISIBLE", "NEW"] segment1 { start_extent = 0 extent_count = 4 type = "striped" stripe_count = 1 stripes = [ "pv0", 8 ] } }
} }`
	if vg := parseVG([]byte(text), "abc"); len(vg.volumes) != 1 || vg.volumes[0].name != "root" || len(vg.others) != 1 {
		t.Errorf("volumes %+v", vg.volumes)
	}
}
