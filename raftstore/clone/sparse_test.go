package clone

import (
	"testing"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/target"
)

// thinBase has one sector of sevens, and counts the requests to it.
type thinBase struct{ at, read, asked int64 }

func (b *thinBase) ReadAt(p []byte, off int64) error {
	b.read += int64(len(p))
	clear(p)
	for i := max(b.at, off); i < min(b.at+512, off+int64(len(p))); i++ {
		p[i-off] = 7
	}
	return nil
}

func (b *thinBase) Extents(off, n int64) (out []target.Extent, _ error) {
	b.asked++
	from, to := min(max(b.at, off), off+n), min(max(b.at+512, off), off+n)
	out = appendExtent(out, target.Extent{Off: off, Len: from - off, Kind: target.Hole})
	out = appendExtent(out, target.Extent{Off: from, Len: to - from, Kind: target.Data})
	return appendExtent(out, target.Extent{Off: to, Len: off + n - to, Kind: target.Hole}), nil
}

type countedFile struct {
	vfs.File
	calls int
}

func (f *countedFile) Punch(off, n int64) error {
	f.calls++
	return f.File.Punch(off, n)
}

func (f *countedFile) Datasync() error {
	f.calls++
	return f.File.Datasync()
}

// TestFillThin fills and reopens an almost empty 15 TiB clone in a few dozen steps.
func TestFillThin(t *testing.T) {
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	v, base := Volume{ID: volumeID, Name: "v", Size: 15 << 40, BlockSize: 512}, &thinBase{at: 5<<40 + 1024}
	folder := files{fs: vfs.OS{}, dir: t.TempDir(), id: cloneID}
	o, err := folder.create(&v, base)
	ok(err)
	ok(o.write([]byte{8}, 9<<40))
	ok(o.store([]byte{9}, 11<<40)) // data without a record, as a crash leaves it
	data := &countedFile{File: o.data}
	o.data = data
	ok((&Device{spec: v, over: o, space: func() reserve.Space { return reserve.Space{} }}).Fill(t.Context(), nil))

	if t.Logf("%d questions, %d bytes read, %d punches and syncs", base.asked, base.read, data.calls); base.asked > 40 ||
		base.read > 4*BlockBytes || data.calls > 60 {
		t.Error("the work follows the size of the volume")
	}

	ok((&Device{over: o}).close())
	o, err = folder.open(&v, base)
	ok(err)

	if c, n := o.classify(0, blockCount(v.Size)-1); !o.complete() || c != committed || n < blockCount(9<<40) {
		t.Errorf("%d blocks of class %d, want committed ones up to what was written", n, c)
	}

	for off, want := range map[int64]byte{base.at - 1: 0, base.at: 7, 9 << 40: 8, 11 << 40: 0, v.Size - 1: 0} {
		got := []byte{1}
		if ok(o.read(got, off)); got[0] != want {
			t.Errorf("%d at %d, want %d", got[0], off, want)
		}
	}

	ok((&Device{over: o}).close())
}
