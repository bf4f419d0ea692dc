package clone

import (
	"math/rand/v2"
	"testing"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

// killable is a file system whose process dies at a given operation. An interrupted write completes
// up to some page, because the kernel checks for a fatal signal between pages.
type killable struct {
	*vfstest.Mem
	left int // operations until death
	rng  *rand.Rand
}

// step counts an operation, and returns false once the process is dead.
func (k *killable) step() bool {
	k.left--
	return k.left >= 0
}

func (k *killable) Create(name string) (vfs.File, error) {
	if !k.step() {
		return nil, vfstest.ErrPowerLost
	}
	f, err := k.Mem.Create(name)
	return &killableFile{f, k}, err
}

func (k *killable) Open(name string) (vfs.File, error) {
	f, err := k.Mem.Open(name)
	return &killableFile{f, k}, err
}

func (k *killable) Rename(from, to string) error {
	if !k.step() {
		return vfstest.ErrPowerLost
	}
	return k.Mem.Rename(from, to)
}

func (k *killable) Remove(name string) error {
	if !k.step() {
		return vfstest.ErrPowerLost
	}
	return k.Mem.Remove(name)
}

type killableFile struct {
	vfs.File
	k *killable
}

func (f *killableFile) WriteAt(p []byte, off int64) (int, error) {
	if f.k.step() {
		return f.File.WriteAt(p, off)
	}
	if f.k.left == -1 && len(p) > 0 {
		end := (off + f.k.rng.Int64N(int64(len(p))+1)) / 4096 * 4096
		if n := end - off; n > 0 {
			_, _ = f.File.WriteAt(p[:n], off)
		}
	}
	return 0, vfstest.ErrPowerLost
}

func (f *killableFile) Punch(off, n int64) error {
	if f.k.step() {
		return f.File.Punch(off, n)
	}
	if pages := n / 4096; f.k.left == -1 && pages > 0 {
		_ = f.File.Punch(off, f.k.rng.Int64N(pages)*4096)
	}
	return vfstest.ErrPowerLost
}

func (f *killableFile) Datasync() error {
	if !f.k.step() {
		return vfstest.ErrPowerLost
	}
	return f.File.Datasync()
}

// TestKill kills the process at each operation of a history, and again during recovery. All
// acknowledged writes survive.
//
//weir:race-soak-only
func TestKill(t *testing.T) {
	for seed := range uint64(*rounds) {
		for k := 1; ; k++ {
			fs := &killable{Mem: vfstest.NewMem(seed), left: k, rng: rand.New(rand.NewPCG(seed, uint64(k)))}
			base := newMemory(seed, size)
			m := newModel(base.b)
			made, err := m.run(fs, base, rand.New(rand.NewPCG(seed, 1)), 60)
			if made {
				afterKills(t, seed, k, fs, base, m)
			}
			if err == nil {
				t.Logf("seed %d: %d operations", seed, k-1)
				break
			}
		}
	}
}

func afterKills(t *testing.T, seed uint64, k int, dead *killable, base *memory, m *model) {
	t.Helper()
	again := &killable{Mem: dead.Mem.AfterKill(), left: dead.rng.IntN(8), rng: dead.rng}
	_, _ = reopen(again, base) // may or may not be killed
	o, err := reopen(again.Mem.AfterKill(), base)
	if err != nil {
		t.Fatalf("seed %d, death at %d: %v", seed, k, err)
	}
	if err := m.afterKill(content(t, o)); err != nil {
		t.Fatalf("seed %d, death at %d: %v", seed, k, err)
	}
}
