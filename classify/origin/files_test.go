package origin

import (
	"fmt"
	"testing"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/fstest"
)

// counted counts the bytes read from a view.
type counted struct {
	fs.View
	bytes int64
}

func (c *counted) ReadAt(p []byte, off int64) error {
	c.bytes += int64(len(p))
	return c.View.ReadAt(p, off)
}

// TestFilesReadTheWayOnly checks that the cost of finding a file does not depend on the number of
// other files.
func TestFilesReadTheWayOnly(t *testing.T) {
	const size = 32 << 20
	cost := func(others int) (find, all int64) {
		content := map[string]string{"etc/nginx/nginx.conf": "x"}
		for i := range others {
			content[fmt.Sprintf("var/%d/%d", i/100, i)] = ""
		}

		view := &counted{View: fstest.Open(t, withFiles(t, size, "", uuidOfRoot, content))}
		files, err := OpenFiles(t.Context(), view, size)
		if err != nil {
			t.Fatal(err)
		}
		if f, err := files.Find(t.Context(), "/etc/nginx/nginx.conf"); err != nil || f == nil || f.Inode.Size != 1 {
			t.Fatalf("found %+v, %v", f, err)
		}
		if l, err := files.List(t.Context(), "/etc"); err != nil || l == nil || len(l.Entries) != 1 {
			t.Fatalf("listed %+v, %v", l, err)
		}

		find, view.bytes = view.bytes, 0
		if _, err := Read(t.Context(), view, size); err != nil {
			t.Fatal(err)
		}
		return find, view.bytes
	}

	few, _ := cost(10)
	many, all := cost(5000)
	t.Logf("%d bytes are read among few files, %d among many; %d for all of them", few, many, all)

	if many > few+64<<10 || all < 4*many {
		t.Errorf("%d bytes are read among few files, %d among many; %d for all of them", few, many, all)
	}
}
