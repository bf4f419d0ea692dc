package intercept

import (
	"errors"
	"io"
	"io/fs"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

func writeIndexText(g *Group, text string) error {
	return g.WriteIndex(int64(len(text)), func(w io.Writer) error {
		_, err := io.WriteString(w, text[:2])
		if err == nil {
			_, err = io.WriteString(w, text[2:])
		}
		return err
	})
}

func readIndexText(fsys vfs.FS) (text string, err error) {
	g := &Group{dir: &groupDir{fs: fsys, path: "g"}}
	err = g.ReadIndex(func(r io.Reader) error {
		b, err := io.ReadAll(r)
		text = string(b)
		return err
	})
	return text, err
}

// After an error or a power loss at any operation, the index file is the old one or the new one,
// and can be written again.
func TestIndexFileAtEveryOperation(t *testing.T) {
	for n := 0; ; n++ {
		mem := vfstest.NewMem(uint64(n))
		g := &Group{dir: &groupDir{fs: mem, path: "g"}}
		if err := writeIndexText(g, "old index"); err != nil {
			t.Fatal(err)
		}

		ops := 0
		mem.SetHook(func(vfstest.Op) error {
			if ops++; ops > n {
				return syscall.EIO
			}
			return nil
		})

		failed := writeIndexText(g, "new index")
		mem.SetHook(nil)

		for _, disk := range []*vfstest.Mem{mem.IfPowerLost(), mem} {
			if text, err := readIndexText(disk); err != nil || text != "new index" && (text != "old index" || failed == nil) {
				t.Fatalf("operation %d: the file holds %q, error %v", n, text, err)
			}
			if err := writeIndexText(&Group{dir: &groupDir{fs: disk, path: "g"}}, "third index"); err != nil {
				t.Fatalf("operation %d: %v", n, err)
			}
		}

		if failed == nil {
			return
		}
	}
}

// nearlyFull is a file system that reports little free space.
type nearlyFull struct{ vfs.FS }

func (nearlyFull) Free(string) (int64, bool) { return indexLeaveBytes, true }

func TestIndexFileLeavesSpace(t *testing.T) {
	mem := vfstest.NewMem(1)
	if err := writeIndexText(&Group{dir: &groupDir{fs: mem, path: "g"}}, "old index"); err != nil {
		t.Fatal(err)
	}
	if err := writeIndexText(&Group{dir: &groupDir{fs: nearlyFull{mem}, path: "g"}}, "new index"); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("error is %v, want ENOSPC", err)
	}
	if text, err := readIndexText(mem); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file holds %q, error %v; want it removed", text, err)
	}
}
