package origin

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/weirstor/weir/classify/fs/fstest"
)

// TestTreeOverLVM reads file systems in a logical volume of two pieces. Every path, inode, size and
// byte must match a walk of the mounted file system, and disk offsets must map to the right files.
//
//weir:extra
func TestTreeOverLVM(t *testing.T) {
	for _, m := range systems {
		if m.name != "ext4" && m.name != "xfs" {
			continue
		}

		t.Run(m.name, func(t *testing.T) {
			path := m.image(t)
			dir, unmount := fstest.Mount(t, path, m.kind)
			fstest.Populate(t, dir, 5)
			want := fstest.Walk(t, dir)
			unmount()

			disk, group := fstest.LVM(t, path)
			st, err := os.Stat(disk)
			if err != nil {
				t.Fatal(err)
			}

			view := fstest.Open(t, disk)
			tree, err := Read(context.Background(), view, st.Size())
			if err != nil {
				t.Fatal(err)
			}
			if len(tree.systems) != 1 || !strings.Contains(tree.systems[0].label, group+"/first") {
				t.Fatalf("%d file systems", len(tree.systems))
			}

			checkTree(t, tree, view, want)
		})
	}
}
