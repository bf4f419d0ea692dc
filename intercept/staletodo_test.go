package intercept

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/weirstor/weir/intercept/firstsync"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

// TestStaleTodo fails the removal of an initial sync's first todo map. After the sync completes and
// the group is reopened, the stale map must not hide data that the provider has.
func TestStaleTodo(t *testing.T) {
	const size = 4 * firstsync.UnitBytesMin
	image := bytes.Repeat([]byte{1, 2, 3, 4}, size/4)
	m := vfstest.NewMem(1)
	putImage(t, m, image)

	g, err := Create(scenarioDir, syncOptions(m))
	if err != nil {
		t.Fatal(err)
	}

	v, err := g.CreateVolume(VolumeSpec{Name: "v", BlockSize: 512, Adopt: imagePath})
	if err != nil {
		t.Fatal(err)
	}

	refused := 0
	m.SetHook(func(op vfstest.Op) error {
		if op.Name == "remove" && strings.HasSuffix(op.Path, "-0"+todoSuffix) {
			refused++
			return errors.New("refused")
		}
		return nil
	})

	f := &follower{t: t, content: map[string][]byte{}}
	for _, going := v.FirstSync(); going; _, going = v.FirstSync() {
		e := next(t, g)
		f.take(e)
		commit(t, g, e)
	}

	if refused == 0 {
		t.Fatal("nothing was refused")
	}

	m.SetHook(nil)
	closeGroup(t, g)
	if g, err = Open(scenarioDir, syncOptions(m)); err != nil {
		t.Fatal(err)
	}

	v = volume(t, g, "v")
	if s, going := v.FirstSync(); going {
		t.Errorf("the first sync began again: %+v", s)
	}

	mustWrite(t, v, 0, []byte("new"))
	copy(image, "new")
	seal(t, g, "")
	e := next(t, g)
	f.take(e)
	commit(t, g, e)
	same(t, "what the provider has", f.content["v"], image)

	for _, name := range mustList(t, m) {
		if strings.HasPrefix(name, todoPrefix) {
			t.Errorf("%s is left", name)
		}
	}

	closeGroup(t, g)
}
