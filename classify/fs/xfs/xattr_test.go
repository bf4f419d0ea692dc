package xfs

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/classify/fs"
)

// FuzzXattrs reads arbitrary bytes as a short-form fork, as the blocks of a fork, and as the blocks
// of a symbolic link.
func FuzzXattrs(f *testing.F) {
	leaf := make([]byte, 100)
	copy(leaf[8:], "\x3b\xee")
	leaf[57], leaf[85], leaf[86] = 1, 90, attrLocal
	copy(leaf[90:], "\x00\x01\x01kv")
	f.Add(leaf)
	f.Add([]byte("\x00\x09\x01\x00\x01\x01\x00kv"))

	m := small()
	f.Fuzz(func(t *testing.T, b []byte) {
		runs := []fs.Run{{Off: 4096, Len: 8192}}
		clear(m[4096:][:8192])
		copy(m[4096:][:8192], b)

		system, err := Open(m, int64(len(m)))
		if err != nil {
			t.Fatal(err)
		}

		x := &xattrReader{f: system, runs: runs, fuel: fs.NewReadBudget(100)}
		_, linkErr := system.Readlink(&fs.Inode{Size: int64(len(b)), Runs: runs})
		for _, err := range []error{x.shortForm(b), x.node(0, maxDepth), linkErr} {
			if err != nil && !errors.Is(err, fs.ErrDamaged) {
				t.Fatal(err)
			}
		}
	})
}
