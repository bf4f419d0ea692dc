package mirror_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"

	"github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/intercept/mirror/mirrortest"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	root = "/data"
	kib  = 1 << 10
	mib  = 1 << 20
)

// patient are options with which a busy machine does not break the link.
var patient = mirror.Options{Timeout: testenv.WaitLimit, HangTimeout: testenv.WaitLimit}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

// rig is a primary and a secondary on simulated disks.
type rig struct {
	t         *testing.T
	opt       mirror.Options
	a, b      *vfstest.Mem // the disks of the primary and the secondary
	fs        *mirror.FS
	link      *mirror.Link
	secondary *mirrortest.Secondary
}

// newRig returns a rig whose primary is a single gateway.
func newRig(t *testing.T, seed uint64, opt mirror.Options) *rig {
	r := &rig{t: t, opt: opt, a: vfstest.NewMem(seed), b: vfstest.NewMem(seed + 1)}
	must(t, errors.Join(r.a.MkdirAll(root), r.b.MkdirAll(root)))
	r.fs = mirror.New(r.a, root, opt)
	t.Cleanup(r.disconnect)
	return r
}

func (r *rig) attach(store mirror.Store) {
	r.t.Helper()
	must(r.t, r.fs.Enable(false))
	r.link, r.secondary = mirrortest.Attach(r.t, r.fs, store, root, mirror.ServeOptions{Local: r.opt.Local})
}

// pair attaches the secondary, resyncs it, and returns the figures of the resync.
func (r *rig) pair(useMap bool) mirror.Progress {
	r.t.Helper()
	r.attach(r.b)
	must(r.t, r.link.Resync(r.t.Context(), mirror.ResyncOptions{UseMap: useMap}))
	return r.link.Stats().Resync
}

// disconnect stops the secondary, and lets the primary continue alone.
func (r *rig) disconnect() {
	if r.secondary != nil {
		_ = r.secondary.Stop()
	}
	r.fs.ContinueAlone()
}

// handOver ends the link in order, and checks that both disks would have the primary's files after
// a loss of power.
func (r *rig) handOver() {
	r.t.Helper()
	must(r.t, r.link.Handover(r.t.Context()))
	r.disconnect()
	want := tree(r.t, r.a, root)
	sameTree(r.t, "the secondary after a loss of power", tree(r.t, r.b.IfPowerLost(), root), want)
	sameTree(r.t, "the primary after a loss of power", tree(r.t, r.a.IfPowerLost(), root), want)
}

func random(rng *rand.Rand, n int) []byte {
	var key [32]byte
	for i := range key {
		key[i] = byte(rng.Uint32())
	}
	p := make([]byte, n)
	_, _ = rand.NewChaCha8(key).Read(p) // never fails
	return p
}

func noise(n int) []byte { return random(rand.New(rand.NewPCG(uint64(n), 0)), n) }

// create creates a file durably, and returns it open.
func create(tb testing.TB, fsys vfs.FS, name string, content []byte) vfs.File {
	tb.Helper()
	must(tb, fsys.MkdirAll(filepath.Dir(name)))
	f, err := fsys.Create(name)
	must(tb, err)
	tb.Cleanup(func() { f.Close() })
	write(tb, f, 0, content)
	must(tb, errors.Join(f.Datasync(), fsys.SyncDir(filepath.Dir(name))))
	return f
}

func write(tb testing.TB, f vfs.File, off int64, p []byte) {
	tb.Helper()
	_, err := f.WriteAt(p, off)
	must(tb, err)
}

func content(fsys vfs.FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(f, 0, size))
}

// tree returns the content of each file below dir by its relative path. The paths of directories
// end with a slash.
func tree(tb testing.TB, fsys vfs.FS, dir string) map[string][]byte {
	tb.Helper()
	all := map[string][]byte{}
	names, err := fsys.List(dir)
	must(tb, err)

	for _, name := range names {
		path := filepath.Join(dir, name)
		info, err := fsys.Stat(path)
		must(tb, err)

		if !info.IsDir() {
			all[name], err = content(fsys, path)
			must(tb, err)
			continue
		}

		all[name+"/"] = nil
		for below, p := range tree(tb, fsys, path) {
			all[name+"/"+below] = p
		}
	}

	return all
}

func sameTree(tb testing.TB, what string, got, want map[string][]byte) {
	tb.Helper()
	for name := range got {
		if _, ok := want[name]; !ok {
			tb.Fatalf("%s has the extra name %s", what, name)
		}
	}

	for name := range want {
		if _, ok := got[name]; !ok {
			tb.Fatalf("%s lacks %s", what, name)
		}
		if err := sameBytes(got[name], want[name]); err != nil {
			tb.Fatalf("%s, file %s: %v", what, name, err)
		}
	}
}

func sameBytes(got, want []byte) error {
	if bytes.Equal(got, want) {
		return nil
	}
	i := 0
	for i < min(len(got), len(want)) && got[i] == want[i] {
		i++
	}
	return fmt.Errorf("%d bytes instead of %d, and the first difference is at offset %d", len(got), len(want), i)
}
