package intercept

import (
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// meddled is an in-memory file system that calls meddle once, after a write to a base.
type meddled struct {
	*vfstest.Mem
	meddle atomic.Pointer[func()]
}

func (m *meddled) Create(name string) (vfs.File, error) {
	f, err := m.Mem.Create(name)
	if err == nil && strings.HasSuffix(name, rawSuffix) {
		return &meddledFile{f, m}, nil
	}
	return f, err
}

type meddledFile struct {
	vfs.File
	fs *meddled
}

func (f *meddledFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	if fn := f.fs.meddle.Swap(nil); fn != nil {
		(*fn)()
	}
	return n, err
}

// A base grows after the destager has written to it, and the sync for the growth fails. The
// destager's writes may be lost although its own sync succeeds, so the group must stop. After
// reopening it has all data.
func TestFailedSyncOfGrownBase(t *testing.T) {
	m := &meddled{Mem: vfstest.NewMem(testenv.Seed(t))}
	opt := scenarioOptions(m.Mem)
	opt.FS = m

	g, err := Create(scenarioDir, opt)
	if err != nil {
		t.Fatal(err)
	}

	v := mustCreateVolume(t, g, "v", 64<<10)
	want := fill(7, int(v.Size()))
	mustWrite(t, v, 0, want)

	grown := make(chan error, 1)
	grow := func() {
		m.SetHook(func(op vfstest.Op) error {
			if op.Name == "sync" && strings.HasSuffix(op.Path, rawSuffix) {
				return syscall.EIO
			}
			return nil
		})
		defer m.SetHook(nil)
		grown <- v.Resize(2 * v.Size())
	}

	m.meddle.Store(&grow)
	end := seal(t, g, "")
	g.SetReplication(false)

	if err := <-grown; err == nil {
		t.Fatal("the volume has grown")
	}

	for g.Err() == nil {
		g.stacks.Lock()
		changed, first := g.stacks.changed, g.stacks.current.Load().layers[0].first
		g.stacks.Unlock()
		if first > end {
			t.Error("the group went on")
			break
		}
		<-changed
	}

	if err := v.base.sync(); err == nil {
		t.Error("the next sync finds nothing wrong")
	}

	_ = g.Close()
	if g, err = Open(scenarioDir, scenarioOptions(m.AfterPowerLoss())); err != nil {
		t.Fatal(err)
	}

	same(t, "after the power loss", contentOf(t, volume(t, g, "v")), want)
	closeGroup(t, g)
}
