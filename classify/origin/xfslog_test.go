package origin

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/classify/fs/fstest"
)

// TestLogIsReplayed copies the image of a mounted XFS most of whose changes have reached its log
// only: the tree must show them as the next mount would, inode by inode.
//
//weir:full-only
func TestLogIsReplayed(t *testing.T) {
	for _, c := range []struct {
		opt   []string
		syncs int // each of which takes 64 KiB of the last ring
	}{
		{nil, 0},
		{[]string{"--unsupported", "-b", "size=2048", "-n", "size=8192", "-i", "size=1024", "-l", "size=24m"}, 0},
		{[]string{"--unsupported", "-m", "rmapbt=1,reflink=1", "-l", "su=64k,size=16m"}, 400},
	} {
		t.Run(fmt.Sprint(c.opt), func(t *testing.T) {
			t.Parallel()
			m := made{"", "xfs", 320 << 20, append([]string{"mkfs.xfs", "-q", "-f"}, c.opt...), "xfsprogs"}
			path := m.image(t)
			dir, unmount := fstest.Mount(t, path, m.kind)
			fstest.Populate(t, dir, 9)
			churn(t, dir, 1)
			force(t, filepath.Join(dir, "tiny"), c.syncs)
			churn(t, dir, 4)
			fstest.Tool(t, "coreutils", "sync", "-f", dir)

			crashed := filepath.Join(t.TempDir(), "crashed")
			if out, err := exec.Command("cp", "--sparse=always", path, crashed).CombinedOutput(); err != nil {
				t.Fatalf("cp: %v: %s", err, out)
			}

			want := fstest.Walk(t, dir)
			unmount()
			view := fstest.Open(t, crashed)
			tree, err := Read(context.Background(), view, m.size)
			if err != nil {
				t.Fatal(err)
			}

			t.Logf("%d sectors of the log were used", tree.systems[0].replayed)
			if tree.systems[0].replayed < 100 {
				t.Error("the test shows nothing")
			}

			checkTree(t, tree, view, want)
			checkRecovered(t, crashed, m, tree)
		})
	}
}

// checkRecovered lets the kernel recover a file system, and compares all inodes with the tree read
// before.
func checkRecovered(t *testing.T, path string, m made, before *Tree) {
	t.Helper()
	copied := path + ".recovered"
	fstest.Tool(t, "coreutils", "cp", "--sparse=always", path, copied)
	_, unmount := fstest.Mount(t, copied, m.kind)
	unmount()

	after, err := Read(context.Background(), fstest.Open(t, copied), m.size)
	if err != nil {
		t.Fatal(err)
	}
	if n := after.systems[0].replayed; n != 0 {
		t.Errorf("%d sectors of a log that was unmounted lie over it", n)
	}

	changed := compared(t, before, after)
	for i, c := range changed {
		if i < 10 {
			t.Errorf("%s %s: recovered otherwise than it was read", c.Change, c.Path)
		}
	}

	if len(changed) > 10 {
		t.Errorf("%d of %d files were recovered otherwise", len(changed), len(after.systems[0].files))
	}
}

// compared returns the changes that Compare finds without looking at content.
func compared(t *testing.T, a, b *Tree) []FileChange {
	t.Helper()
	d, err := Compare(context.Background(), a, b, nil)
	if err != nil {
		t.Fatal(err)
	}
	return d.Files
}

// churn makes, renames, removes and changes files.
func churn(t *testing.T, dir string, seed uint64) {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 77))

	do := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	sub := filepath.Join(dir, fmt.Sprintf("churn%d", seed%3))
	do(os.RemoveAll(sub))
	do(os.MkdirAll(filepath.Join(sub, "deeper"), 0o755))

	for i := range 900 {
		p := filepath.Join(sub, fmt.Sprintf("f%d-%d", seed, i))
		do(os.WriteFile(p, make([]byte, rng.IntN(3000)), 0o600))

		switch rng.IntN(5) {
		case 0:
			do(os.Rename(p, filepath.Join(sub, "deeper", fmt.Sprintf("moved%d", i))))
		case 1:
			do(os.Chmod(p, 0o640))
		case 2:
			do(os.Remove(p))
		case 3:
			do(os.Symlink(fmt.Sprintf("to-%0*d", 1+rng.IntN(600), i), p+"l"))
		}
	}

	f, err := os.OpenFile(filepath.Join(dir, "pieces/0"), os.O_WRONLY, 0)
	do(err)
	for range 200 {
		_, err := f.WriteAt([]byte("weir"), rng.Int64N(1<<30)&^4095)
		do(err)
	}

	do(f.Close())
}

// force changes a file and forces a log write, n times.
func force(t *testing.T, path string, n int) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	for i := 0; i < n && err == nil; i++ {
		if err = f.Chmod(0o600 | os.FileMode(i)&7); err == nil {
			err = f.Sync()
		}
	}

	if err == nil {
		err = f.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
}
