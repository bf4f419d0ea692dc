package replicate

import (
	"archive/zip"
	"bytes"
	"errors"
	"flag"
	"os"
	"testing"

	"github.com/weirstor/weir/intercept"
)

var writeFixture = flag.Bool("write-without-copy", false, "record the group of TestWithoutCopyFixture")

// A group as release 0.4.0 stores it, without a local copy and in the middle of a staged round,
// must stay readable.
func TestWithoutCopyFixture(t *testing.T) {
	const path = "testdata/without-copy-0.4.0.zip"
	disk := bytes.Repeat([]byte("fixture"), vmDiskBytes)[:vmDiskBytes]
	if *writeFixture {
		r := newVMRig(t)
		r.change(func() { r.disk = disk })
		r.stage(vmDiskBytes)
		r.awaitEviction()
		r.close()
		r.group = nil
		var b bytes.Buffer
		w := zip.NewWriter(&b)
		r.must(errors.Join(w.AddFS(os.DirFS(r.dir)), w.Close(), os.WriteFile(path, b.Bytes(), 0o644)))
	}

	r := &vmRig{rig: &rig{t: t, dir: t.TempDir()}, disk: disk}
	files, err := zip.OpenReader(path)
	r.must(err)
	r.must(errors.Join(os.CopyFS(r.dir, files), files.Close(), r.open(intercept.Open)))
	defer r.close()

	v, got := r.group.Volumes()[0], make([]byte, vmDiskBytes)
	if _, staged := r.group.Ledger().States[v.ID().Staging()]; !staged || !r.group.RoundOpen() || !errors.Is(v.ReadKept(got, 0), intercept.ErrNotKept) {
		t.Error("the group has lost its mode or its staged round")
	}
	if err := v.ReadAt(got, 0); err != nil || !bytes.Equal(got, disk) {
		t.Errorf("the leaves do not match the disk: %v", err)
	}
}
