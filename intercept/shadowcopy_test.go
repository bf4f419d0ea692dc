package intercept

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
)

// tightDisk reports almost no free space while tight is set.
type tightDisk struct {
	vfs.FS
	tight atomic.Bool
}

func (d *tightDisk) Free(string) (int64, bool) { return 1 << 20, d.tight.Load() }

// A discard that is destaged before its commit needs no free space, and lists nothing for holes.
func TestDiscardThatIsNotCommitted(t *testing.T) {
	const size, at = 1 << 40, 1 << 39
	disk := &tightDisk{FS: vfs.OS{}}
	opt := scenarioOptions(nil)
	opt.FS = disk

	g, err := Create(t.TempDir()+"/g", opt)
	if err != nil {
		t.Fatal(err)
	}
	defer closeGroup(t, g)

	v := mustCreateVolume(t, g, "v", size)
	mustWrite(t, v, at, fill(7, 8192))
	end := seal(t, g, "")
	commit(t, g, next(t, g))
	awaitDestaged(t, g, end)

	disk.tight.Store(true)
	g.SetReplication(false)
	if err := v.Trim(0, size, false); err != nil {
		t.Fatal(err)
	}

	awaitDestaged(t, g, seal(t, g, ""))
	disk.tight.Store(false)
	if err := v.Trim(0, 512, false); err != nil { // ends in a block that is written to
		t.Fatal(err)
	}

	mustWrite(t, v, 512, fill(9, 512))
	awaitDestaged(t, g, seal(t, g, ""))

	g.SetReplication(true)
	e := next(t, g)
	changed, bytes := e.Volumes()[0], int64(0)
	for _, x := range changed.Extents {
		bytes += x.Len
	}

	if bytes < 3*leaf.BlockSize || bytes > destageStep+leaf.BlockSize {
		t.Errorf("%d bytes count as changed, of three blocks that were", bytes)
	}
	if err := changed.Old.ReadAt(make([]byte, 8192), at); !errors.Is(err, ErrGivenUp) {
		t.Errorf("reading the discarded blocks at the committed point: %v", err)
	}

	expect(t, "the committed point", changed.Old, 0, make([]byte, 4096))
	expect(t, "the next point", changed.New, at, make([]byte, 8192))
	commit(t, g, e)
}
