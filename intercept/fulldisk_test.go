package intercept

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// On a completely full disk the group opens repeatedly, reads work, and discards free space for new
// writes.
func TestStartOnFullDisk(t *testing.T) {
	m := vfstest.NewMem(testenv.Seed(t))
	opt := scenarioOptions(m)
	g, err := Create(scenarioDir, opt)
	if err != nil {
		t.Fatal(err)
	}

	const size = 1 << 20
	v := mustCreateVolume(t, g, "v", size)
	g.SetReplication(false)
	kept := fill(7, 4096)
	mustWrite(t, v, size-4096, kept)
	awaitDestaged(t, g, seal(t, g, ""))

	testenv.Until(t, "the log has reserved space", func() bool {
		f, err := m.Open(scenarioDir + "/spare")
		if err != nil {
			return false
		}
		defer f.Close()
		size, _ := f.Size()
		return size > 0
	})

	var full atomic.Bool
	var room atomic.Int64 // space that was freed
	full.Store(true)

	m.SetHook(func(op vfstest.Op) error {
		switch {
		case !full.Load(), strings.Contains(op.Path, "/checkpoint"): // its slots were allocated when it was created
		case op.Name == "punch" && strings.HasSuffix(op.Path, rawSuffix):
			full.Store(false)
		case op.Name == "truncate" && strings.HasSuffix(op.Path, "/spare"):
			room.Add(16 << 10)
		case op.Name == "allocate" && room.Add(-op.N) < 0:
			room.Add(op.N)
			return syscall.ENOSPC
		case op.Name == "write" && strings.HasSuffix(op.Path, rawSuffix) && op.N > leaf.BlockSize: // the remaining space fits one block
			return syscall.ENOSPC
		}

		return nil
	})

	for i := 0; err == nil; i++ {
		err = v.WriteAt(fill(byte(i), 8000), int64(i%64)*8192, false)
	}

	if !errors.Is(err, target.ErrNoSpace) {
		t.Fatal(err)
	}

	for range 3 {
		g = reopen(t, g, scenarioDir, opt)
		g.SetReplication(false)
		if v, err = g.Volume("v"); err != nil {
			t.Fatal(err)
		}
		expect(t, "volume", v, size-4096, kept)
	}

	if err := v.Trim(0, size-4096, false); err != nil {
		t.Fatalf("discarding: %v", err)
	}

	seal(t, g, "")
	for range 100 {
		if err = v.WriteAt(fill(9, 8000), 0, false); err == nil {
			break
		}
	}

	if err != nil {
		t.Fatalf("after all was discarded: %v", err)
	}

	expect(t, "volume", v, 0, fill(9, 8000))
	expect(t, "volume", v, size-4096, kept)
	closeGroup(t, g)
}
