package store

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/meta"
)

// TestDiskPlaceIsTheMachinesToJudge checks that a node refuses a path that it uses for something
// else.
func TestDiskPlaceIsTheMachinesToJudge(t *testing.T) {
	own, free := filepath.Join(t.TempDir(), "own"), filepath.Join(t.TempDir(), "free")
	errOwn := errors.New("it is in use")
	claims := &Claims{dir: t.TempDir(), read: func(look func(*meta.State)) { look(meta.New()) }}
	n := &Store{
		Claims: claims,
		opt: Options{DiskPlace: func(path string, _ bool) error {
			if path == own {
				return errOwn
			}
			return nil
		}},
	}

	if b, _, err := n.openDisk(t.Context(), disk.Spec{Kind: disk.Raw, Place: own}, true); !errors.Is(err, errOwn) || !errors.Is(err, disk.ErrSpec) {
		t.Errorf("%v, %v", b, err)
	}
	if _, err := os.Stat(own); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a refused disk was made: %v", err)
	}

	b, created, err := n.openDisk(t.Context(), disk.Spec{Kind: disk.Raw, Place: free}, true)
	if err != nil || !created {
		t.Fatalf("%v, %v", created, err)
	}
	if err := b.Close(); err != nil {
		t.Error(err)
	}
}
