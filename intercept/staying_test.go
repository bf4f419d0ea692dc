package intercept

import (
	"bytes"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// A restore in place keeps a volume that is in its first sync, with the writes that are only in the
// log, and sends all of it again. The point has another volume of the same name.
func TestVolumeInItsFirstSyncStays(t *testing.T) {
	seed := testenv.Seed(t)
	rng, mem := rand.New(rand.NewPCG(seed, 0)), vfstest.NewMem(seed)
	origin, returning := filled(rng, 16<<10)
	_, contents := filled(rng, 200<<10+512)
	image := contents[0]
	noError(t, mem.MkdirAll("/images"), durable.On(mem).Create(adoptedImage, image))
	old, err := CreateWithID(outdatedDir, optionsOn(mem), origin.Point.Group)
	noError(t, err)
	v, err := old.CreateVolume(VolumeSpec{Name: "a", Adopt: adoptedImage, BlockSize: 512})
	noError(t, err)
	noError(t, v.base.storeMissingLeaves(old.dir, make([]byte, 4*leaf.BlockSize), 0))

	want := bytes.Clone(image)
	for _, off := range []int64{512, 100 << 10, 200 << 10} {
		copy(want[off:], "a write that is only in the log")
		noError(t, v.WriteAt(want[off:off+512], off, true))
	}

	begin := func() *Restoring {
		r, err := InPlace{Over: old}.BeginRestore(t.Context(), restoringDir, optionsOn(mem), origin, nil)
		noError(t, err)
		fillFrom(t, r, returning)
		return r
	}

	begin().Abort()
	noError(t, old.UndoInPlace(t.Context()))
	if got, _ := io.ReadAll(io.NewSectionReader(v.base.file, 0, mib)); !bytes.Equal(got, image) || !bytes.Equal(contentOf(t, v), want) {
		t.Fatal("the image or the volume is not as before the restore")
	}

	noError(t, begin().Finish())
	_ = old.Close() // it is fenced
	noError(t, MoveBases(mem, outdatedDir, restoringDir))
	g := openWith(t, mem.AfterPowerLoss(), restoringDir, [][]byte{returning[0], want})
	defer closeGroup(t, g)

	stayed := g.Volumes()[1]
	if stayed.ID() != v.ID() || stayed.Image() != adoptedImage || !strings.HasPrefix(stayed.Name(), "a-") {
		t.Errorf("volume %s has the ID %s and the image %q", stayed.Name(), stayed.ID(), stayed.Image())
	}

	entries := make([]leaf.Entry, 5)
	if noError(t, stayed.base.leaves.Load(entries, 0)); !entries[3].Known || entries[4].Known {
		t.Errorf("the leaves are not those of the outdated group: %+v", entries)
	}

	e, err := g.Next(t.Context())
	noError(t, err)
	defer g.Requeue(e)

	first, sent := e.Volumes()[1], make([]byte, len(want))
	if noError(t, first.Old.ReadAt(sent, 0)); !leaf.IsZero(sent) {
		t.Fatal("the first sync counts on content at the provider")
	}

	for _, x := range first.Extents {
		noError(t, first.New.ReadAt(sent[x.Off:x.Off+x.Len], x.Off))
	}

	if first.Partial || !bytes.Equal(sent, want) {
		t.Error("the first sync does not send the volume")
	}
}
