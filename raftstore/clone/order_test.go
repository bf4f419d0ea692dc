package clone

import (
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/tests/testenv"
)

// The metadata of an ext4 file system is filled before its file data.
func TestFillMetadata(t *testing.T) {
	testenv.Need(t, "mke2fs")
	tree, image := t.TempDir(), filepath.Join(t.TempDir(), "ext4")
	file := make([]byte, 8<<20)
	rng := rand.New(rand.NewPCG(1, 1))
	for i := range file {
		file[i] = byte(rng.Uint32())
	}

	if err := os.WriteFile(filepath.Join(tree, "file"), file, 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mke2fs", "-q", "-t", "ext4", "-d", tree, image, "32M").CombinedOutput(); err != nil {
		t.Fatalf("mke2fs: %v: %s", err, out)
	}

	content, err := os.ReadFile(image)
	if err != nil {
		t.Fatal(err)
	}

	size := int64(len(content))
	s := mustOpen(t, vfs.OS{}, filepath.Join(t.TempDir(), "clones"), newPins(), &memory{b: content})
	defer mustClose(t, s)

	spec := specOf("a", "v")
	spec.Volumes[0].Size = size
	c, err := s.Create(t.Context(), spec)
	if err != nil {
		t.Fatal(err)
	}

	d := c.Device("v")
	layout, err := classify.ReadMap(padded{d}, size)
	if err != nil || layout.FileSystem() != "ext4" {
		t.Fatalf("the image holds %q, %v", layout.FileSystem(), err)
	}
	if err := d.FillMetadata(t.Context(), nil); err != nil {
		t.Fatal(err)
	}

	metadata := 0
	for at := int64(0); at < size; {
		kind, end := layout.RegionAt(at)
		end = min(end, size)
		for b := at; kind.IsMetadata() && b < end; b += BlockBytes {
			metadata++
			if c, _ := d.over.classify(uint64(b/BlockBytes), uint64(b/BlockBytes)); c != committed {
				t.Fatalf("block at %d (%v) is not filled", b, kind)
			}
		}
		at = end
	}

	if metadata == 0 || d.OwnBytes() > size-int64(len(file))/2 {
		t.Errorf("%d blocks of metadata; %d of %d bytes filled, content of the file among them", metadata, d.OwnBytes(), size)
	}
}
