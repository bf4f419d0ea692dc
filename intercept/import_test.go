package intercept

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/weirstor/weir/intercept/firstsync"
)

// importContent creates volume v by importing content in two pieces.
func importContent(g *Group, content []byte) (err error) {
	i, err := g.NewImport(int64(len(content)))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, i.Close()) }()

	half := len(content) / 2
	err = errors.Join(i.WriteAt(content[half:], int64(half)), i.WriteAt(content[:half], 0), i.Sync())
	if err != nil {
		return err
	}

	_, err = g.CreateVolume(VolumeSpec{Name: "v", Import: i})
	return err
}

// The group owns an imported file and deletes it with its volume. An abandoned import, or one whose
// name is taken, leaves no files.
func TestImport(t *testing.T) {
	g, m := memGroup(t)
	files := func() (n int) {
		for _, name := range mustList(t, m) {
			if strings.HasPrefix(name, importPrefix) || strings.HasPrefix(name, basePrefix) {
				n++
			}
		}
		return n
	}

	want := bytes.Repeat([]byte{1, 0, 3, 4}, firstsync.UnitBytesMin)
	if err := importContent(g, want); err != nil {
		t.Fatal(err)
	}

	v := volume(t, g, "v")
	same(t, "the volume", contentOf(t, v), want)
	if v.Image() != "" {
		t.Errorf("it is said to be at %s", v.Image())
	}
	if s, going := v.FirstSync(); !going || s.Left != int64(len(want)) {
		t.Errorf("the first sync is %+v, %v", s, going)
	}

	there := files()
	if err := importContent(g, want); !errors.Is(err, ErrExists) {
		t.Errorf("a name that is taken: %v", err)
	}

	i, err := g.NewImport(4096)
	if err != nil {
		t.Fatal(err)
	}
	if err := i.WriteAt(make([]byte, 512), 4000); !errors.Is(err, ErrArgument) {
		t.Errorf("after its end: %v", err)
	}
	if _, err := g.CreateVolume(VolumeSpec{Name: "w", Import: i, Size: 8192}); !errors.Is(err, ErrArgument) {
		t.Errorf("another size: %v", err)
	}
	if err := i.Close(); err != nil {
		t.Error(err)
	}
	if n := files(); n != there {
		t.Errorf("%d files, %d were there before", n, there)
	}
	if err := g.DeleteVolume("v"); err != nil {
		t.Fatal(err)
	}

	end := seal(t, g, "gone")
	e := next(t, g)
	commit(t, g, e)
	awaitDestaged(t, g, end)
	closeGroup(t, g)

	if g, err = Open(scenarioDir, syncOptions(m)); err != nil {
		t.Fatal(err)
	}

	closeGroup(t, g)
	if n := files(); n != 0 {
		t.Errorf("%d files are left", n)
	}
}
