package intercept

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/firstsync"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

const imagePath = "/images/old.img"

// putImage stores content as an image, durably.
func putImage(t *testing.T, m *vfstest.Mem, content []byte) {
	t.Helper()
	putImageAt(t, m, imagePath, content)
}

func putImageAt(t *testing.T, m *vfstest.Mem, path string, content []byte) {
	t.Helper()
	f, err := m.Create(path)
	if err == nil {
		_, err = f.WriteAt(content, 0)
	}
	if err == nil {
		err = f.Datasync()
	}
	if err == nil {
		err = m.SyncDir(filepath.Dir(path))
	}
	if err != nil {
		t.Fatal(err)
	}
}

func syncOptions(m *vfstest.Mem) Options {
	opt := scenarioOptions(m)
	opt.pieceMin, opt.pieceMax = 2*firstsync.UnitBytesMin, 2*firstsync.UnitBytesMin
	return opt
}

// follower is a model provider that learns content only from epochs.
type follower struct {
	t       *testing.T
	content map[string][]byte
	sent    int64 // bytes of extents
}

// take checks that each volume's old view matches the follower's content, and applies the extents.
func (f *follower) take(e *Epoch) {
	f.t.Helper()
	if err := f.tryTake(e); err != nil {
		f.t.Fatal(err)
	}
}

// tryTake is like take, but returns read errors from the views.
func (f *follower) tryTake(e *Epoch) error {
	t := f.t
	t.Helper()

	for _, v := range e.Volumes() {
		have := f.content[v.Name]
		if grown := v.Size - int64(len(have)); grown > 0 {
			have = append(have, make([]byte, grown)...)
		}

		old, now := make([]byte, v.Size), make([]byte, v.Size)
		if err := errors.Join(v.Old.ReadAt(old, 0), v.New.ReadAt(now, 0)); err != nil {
			return err
		}

		same(t, "old view of "+v.Name, old, have)
		for _, x := range v.Extents {
			copy(have[x.Off:x.Off+x.Len], now[x.Off:])
			f.sent += x.Len
		}

		same(t, "new view of "+v.Name, now, have)
		f.content[v.Name] = have
	}

	return nil
}

// An adopted image is replicated in pieces while a host keeps writing, across returned epochs,
// crashes and restarts. Each epoch starts from the previous one's state, holes are not sent, and in
// the end the provider has everything.
func TestAdopt(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	for _, crash := range []string{"none", "kill", "power"} {
		t.Run(crash, func(t *testing.T) { testAdopt(t, seed, crash) })
	}
}

func testAdopt(t *testing.T, seed uint64, crash string) {
	rng := rand.New(rand.NewPCG(seed, 1))
	const size = 20*firstsync.UnitBytesMin + 3*512
	image := make([]byte, size)
	for unit := range 20 {
		if unit%3 != 1 { // a third are holes
			at := unit*firstsync.UnitBytesMin + 5000
			copy(image[at:], fill(byte(1+unit), 9000))
		}
	}

	image[size-1] = 77
	m := vfstest.NewMem(seed)
	putImage(t, m, image)

	g, err := Create(scenarioDir, syncOptions(m))
	if err != nil {
		t.Fatal(err)
	}

	other := mustCreateVolume(t, g, "other", 64<<10)
	v, err := g.CreateVolume(VolumeSpec{Name: "v", BlockSize: 512, Adopt: imagePath})
	if err != nil {
		t.Fatal(err)
	}

	same(t, "adopted volume", contentOf(t, v), image)

	f := &follower{t: t, content: map[string][]byte{}}
	left := int64(1 << 40)
	rounds := 0
	for ; ; rounds++ {
		s, going := v.FirstSync()
		if !going {
			break
		}
		if s.Left > left || s.Total != 14*firstsync.UnitBytesMin {
			t.Fatalf("round %d: %+v, %d were left", rounds, s, left)
		}

		left = s.Left

		for range 3 {
			n := 1 + rng.Int64N(6000)
			off := rng.Int64N(size - n)
			p := fill(byte(1+rng.IntN(255)), int(n))
			mustWrite(t, v, off, p)
			copy(image[off:], p)
			mustWrite(t, other, rng.Int64N(60000), p[:min(100, n)])
		}

		if rng.IntN(2) == 0 {
			seal(t, g, "")
		}

		e := next(t, g)
		if rng.IntN(4) == 0 {
			g.Requeue(e)
			continue
		}

		f.take(e)

		switch p := (ident.Point{Group: g.ID(), Timeline: g.Timeline(), End: e.End()}); {
		case crash != "none" && rng.IntN(3) == 0:
			if err := g.MarkSent(e, p); err != nil {
				t.Fatal(err)
			}

			e.Release()
			if err := v.Flush(); err != nil {
				t.Fatal(err)
			}

			if crash == "kill" {
				_ = g.Close()
				m = m.AfterKill()
			} else {
				m.PowerOff()
				_ = g.Close()
				m = m.AfterPowerLoss()
			}

			if g, err = Open(scenarioDir, syncOptions(m)); err != nil {
				t.Fatal(err)
			}

			v, other = volume(t, g, "v"), volume(t, g, "other")
			if err := g.ResolveSent(true, nil, nil); err != nil {
				t.Fatal(err)
			}
		default:
			commit(t, g, e)
		}
	}

	if rounds < 5 {
		t.Fatalf("all was sent in %d rounds", rounds)
	}

	end := seal(t, g, "last")
	e := next(t, g)
	f.take(e)
	commit(t, g, e)
	same(t, "what the provider has", f.content["v"], image)
	same(t, "what the volume has", contentOf(t, v), image)

	if f.sent > 3*14*firstsync.UnitBytesMin {
		t.Errorf("%d bytes were sent of an image with %d", f.sent, 14*firstsync.UnitBytesMin)
	}

	awaitDestaged(t, g, end)
	for _, name := range mustList(t, m) {
		if strings.HasPrefix(name, todoPrefix) {
			t.Errorf("%s is left", name)
		}
	}

	same(t, "the image", readFile(t, m, imagePath), image)
	if err := m.Corrupt(imagePath, 5001, 1); err != nil {
		t.Fatal(err)
	}
	if err := v.ReadAt(make([]byte, 1), 5001); err == nil {
		t.Error("a changed byte of the image was returned: no leaf was noted")
	}

	closeGroup(t, g)
}

// Power is lost at each operation while a volume is created from an image and sends its first
// epochs. The volume either has the image's content or does not exist, and the committed state
// matches the follower.
//
//weir:race-soak-only
func TestAdoptPowerLoss(t *testing.T) {
	for name, create := range map[string]func(*Group, []byte) error{"adopted": adoptImage, "imported": importContent} {
		t.Run(name, func(t *testing.T) { testAdoptPowerLoss(t, create) })
	}
}

func adoptImage(g *Group, _ []byte) error {
	_, err := g.CreateVolume(VolumeSpec{Name: "v", Adopt: imagePath})
	return err
}

func testAdoptPowerLoss(t *testing.T, create func(*Group, []byte) error) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	const size = 4 * firstsync.UnitBytesMin
	image := bytes.Repeat([]byte{1, 2, 3, 4}, size/4)
	for k := 1; ; k = nextOf(t, k, 2) {
		m := vfstest.NewMem(seed + uint64(k))
		putImage(t, m, image)
		g, err := Create(scenarioDir, syncOptions(m))
		if err != nil {
			t.Fatal(err)
		}

		start, fired := m.Ops(), atomic.Bool{} // the group's own goroutines run the hook too
		m.SetHook(func(op vfstest.Op) error {
			if op.Number < start+k {
				return nil
			}
			fired.Store(true)
			return vfstest.ErrPowerLost
		})

		f := &follower{t: t, content: map[string][]byte{}}
		before, created, err := adoptAndSend(g, f, func() error { return create(g, image) })
		if !fired.Load() && err != nil {
			t.Fatal(err)
		}

		m.PowerOff()
		_ = g.Close()
		if !fired.Load() {
			break
		}

		what := fmt.Sprintf("seed %d, power lost at operation %d (%v)", seed, k, err)
		m = m.AfterPowerLoss()
		if g, err = Open(scenarioDir, syncOptions(m)); err != nil {
			t.Fatalf("%s: %v", what, err)
		}

		for _, name := range mustList(t, m) {
			if strings.HasPrefix(name, importPrefix) {
				t.Errorf("%s: %s is left", what, name)
			}
		}

		v, err := g.Volume("v")
		if created && err != nil {
			t.Fatalf("%s: %v", what, err)
		}

		if err == nil {
			same(t, what, contentOf(t, v), image)
			committed := g.Ledger().Sent != nil && g.Ledger().Sent.End == f.end()
			if g.Ledger().Sent != nil {
				if err := g.ResolveSent(committed, nil, nil); err != nil {
					t.Fatal(err)
				}
			}

			if g.Ledger().Committed.End < f.end() {
				f.content = before
			}

			for _, going := v.FirstSync(); going; _, going = v.FirstSync() {
				e := next(t, g)
				f.take(e)
				commit(t, g, e)
			}

			same(t, what+", sent", f.content["v"], image)
		}

		closeGroup(t, g)
	}
}

// end is set by adoptAndSend.
func (f *follower) end() ident.Seq { return ident.Seq(f.sent >> 40) }

// adoptAndSend creates a volume from the image and sends two pieces. before is the follower's
// content before the last piece.
func adoptAndSend(g *Group, f *follower, create func() error) (before map[string][]byte, created bool, err error) {
	if err := create(); err != nil {
		return nil, false, err
	}

	for range 2 {
		e, err := g.Next(context.Background())
		if err != nil {
			return before, true, err
		}

		before = map[string][]byte{"v": bytes.Clone(f.content["v"])}
		if err := f.tryTake(e); err != nil {
			return before, true, err
		}

		f.sent = int64(e.End()) << 40
		p := ident.Point{Group: g.ID(), Timeline: g.Timeline(), End: e.End()}
		if err = g.MarkSent(e, p); err == nil {
			err = g.Committed(e, p, map[ident.VolumeID]leaf.State{}, nil)
		}

		e.Release()
		if err != nil {
			return before, true, err
		}
	}

	return before, true, nil
}

// An unsuitable image is refused with the reason and advice, and no files are left behind.
func TestAdoptRefuses(t *testing.T) {
	g, m := memGroup(t)
	ok := bytes.Repeat([]byte{5}, 8192)
	putImage(t, m, ok)

	with := func(at int, magic string) []byte {
		b := make([]byte, 8192)
		copy(b[at:], magic)
		return b
	}

	for name, c := range map[string]struct {
		content []byte
		spec    VolumeSpec
		want    error
		text    string
	}{
		"qcow2":    {with(0, "QFI\xfb"), VolumeSpec{}, ErrImage, "qemu-img convert -O raw"},
		"VMDK":     {with(0, "KDMV"), VolumeSpec{}, ErrImage, "VMDK"},
		"VHD":      {with(8192-512, "conectix"), VolumeSpec{}, ErrImage, "VHD"},
		"odd size": {make([]byte, 5000), VolumeSpec{}, ErrImage, "5000 bytes"},
		"empty":    {nil, VolumeSpec{}, ErrImage, "empty"},
		"size":     {ok, VolumeSpec{Size: 4096}, ErrImage, "omit the size"},
		"missing":  {nil, VolumeSpec{Adopt: "/no/such"}, ErrImage, "/no/such"},
		"relative": {ok, VolumeSpec{Adopt: "x.img"}, ErrArgument, "absolute"},
		"own":      {ok, VolumeSpec{Adopt: scenarioDir + "/checkpoint"}, ErrImage, "inside the group's directory"},
	} {
		if err := m.Remove(imagePath); err != nil {
			t.Fatal(err)
		}
		putImage(t, m, c.content)
		if c.spec.Adopt == "" {
			c.spec.Adopt = imagePath
		}
		c.spec.Name = "v"
		if _, err := g.CreateVolume(c.spec); !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: %v", name, err)
		}
	}

	if err := m.Remove(imagePath); err != nil {
		t.Fatal(err)
	}

	putImage(t, m, ok)
	claim, err := m.Claim(imagePath)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := g.CreateVolume(VolumeSpec{Name: "v", Adopt: imagePath}); !errors.Is(err, ErrInUse) || strings.Count(err.Error(), "in use") != 1 {
		t.Errorf("in use: %v", err)
	}

	claim.Close()
	files := func() int { // the log creates its files asynchronously
		return len(slices.DeleteFunc(mustList(t, m), func(name string) bool { return strings.HasPrefix(name, "log-") || name == "spare" }))
	}

	before := files()
	if _, err := g.CreateVolume(VolumeSpec{Name: "v", Adopt: imagePath}); err != nil {
		t.Fatal(err)
	}
	if _, err := g.CreateVolume(VolumeSpec{Name: "w", Adopt: imagePath}); !errors.Is(err, ErrInUse) {
		t.Errorf("adopted twice: %v", err)
	}
	if n := files(); n > before+3 { // its name, its leaves and its todo map
		t.Errorf("%d files, %d before", n, before)
	}

	closeGroup(t, g)
}

// A volume is not deleted while its image lacks some writes. After deletion the image is complete.
func TestDeleteAdopted(t *testing.T) {
	m := vfstest.NewMem(testenv.Seed(t))
	image := bytes.Repeat([]byte{9}, 64<<10)
	putImage(t, m, image)
	opt := syncOptions(m)
	opt.SpaceWait = 50 * time.Millisecond

	g, err := Create(scenarioDir, opt)
	if err != nil {
		t.Fatal(err)
	}

	v, err := g.CreateVolume(VolumeSpec{Name: "v", Adopt: imagePath})
	if err != nil {
		t.Fatal(err)
	}

	mustWrite(t, v, 4000, fill(1, 9000))
	copy(image[4000:], fill(1, 9000))
	if err := g.DeleteVolume("v"); !errors.Is(err, ErrBusy) {
		t.Fatalf("with an epoch that is not committed: %v", err)
	}

	same(t, "the volume", contentOf(t, v), image)
	g.SetReplication(false)
	for err = ErrBusy; errors.Is(err, ErrBusy); {
		err = g.DeleteVolume("v")
	}

	if err != nil {
		t.Fatal(err)
	}

	awaitDestaged(t, g, seal(t, g, "last"))
	closeGroup(t, g)
	same(t, "the image", readFile(t, m, imagePath), image)
}

// A grown volume reads as zeroes in the new range, even if its image has data there.
func TestGrownImage(t *testing.T) {
	for _, synced := range []bool{true, false} {
		t.Run(fmt.Sprint("after the first sync: ", synced), func(t *testing.T) { growImage(t, synced) })
	}
}

func growImage(t *testing.T, synced bool) {
	const size = 3*leaf.BlockSize + 1024
	m := vfstest.NewMem(testenv.Seed(t))
	image := fill(1, size)
	putImage(t, m, image)
	g, err := Create(scenarioDir, scenarioOptions(m))
	must(t, err)
	v, err := g.CreateVolume(VolumeSpec{Name: "v", BlockSize: 512, Adopt: imagePath})
	must(t, err)

	f := &follower{t: t, content: map[string][]byte{}}
	ship := func() {
		end := seal(t, g, "grown")
		e := next(t, g)
		f.take(e)
		commit(t, g, e)
		awaitDestaged(t, g, end)
	}

	if synced {
		ship()
	}

	file, err := m.Open(imagePath)
	must(t, err)
	_, err = file.WriteAt(fill(2, size), size)
	must(t, err)
	same(t, "volume in the longer image", contentOf(t, v), image)
	copy(image[size-512:], fill(3, 512))
	mustWrite(t, v, size-512, image[size-512:])
	ship()
	must(t, v.Resize(2*size))
	ship()
	want := append(image, make([]byte, size)...)
	same(t, "grown volume", contentOf(t, v), want)
	same(t, "what the provider has", f.content["v"], want)
	closeGroup(t, g)
}

// A write in flight during the volume's deletion is not acknowledged if it came too late to reach
// the image.
func TestWriteWhileImageIsGivenBack(t *testing.T) {
	m := vfstest.NewMem(testenv.Seed(t))
	putImage(t, m, fill(1, 64<<10))
	g, err := Create(scenarioDir, scenarioOptions(m))
	if err != nil {
		t.Fatal(err)
	}

	g.SetReplication(false)
	v, err := g.CreateVolume(VolumeSpec{Name: "v", BlockSize: 512, Adopt: imagePath})
	if err != nil {
		t.Fatal(err)
	}

	g.Hold()
	written := make(chan error, 1)
	go func() { written <- v.WriteAt(fill(2, 512), 0, false) }()

	for v.Stats().Writes.Ops == 0 { // it waits for its position in the log
		runtime.Gosched()
	}

	if err := g.DeleteVolume("v"); err != nil {
		t.Fatal(err)
	}

	g.Release()
	if err := <-written; err == nil && readFile(t, m, imagePath)[0] != 2 {
		t.Error("a write was acknowledged that the image does not have")
	}

	closeGroup(t, g)
}

// No write of the group is committed while a piece is being sent. The link may have become much
// slower since an earlier first sync, so a later one must start with the smallest piece again.
func TestLaterFirstSyncStartsWithASmallPiece(t *testing.T) {
	const size = 8 * firstsync.UnitBytesMin
	m := vfstest.NewMem(1)
	opt := syncOptions(m)
	opt.pieceMax = size

	g, err := Create(scenarioDir, opt)
	if err != nil {
		t.Fatal(err)
	}
	defer closeGroup(t, g)

	for _, name := range []string{"earlier", "later"} {
		path := "/images/" + name
		putImageAt(t, m, path, fill(1, size))
		v, err := g.CreateVolume(VolumeSpec{Name: name, BlockSize: 512, Adopt: path})
		if err != nil {
			t.Fatal(err)
		}

		commit(t, g, next(t, g))
		if progress, _ := v.FirstSync(); size-progress.Left != opt.pieceMin {
			t.Errorf("the first piece of volume %s has %d bytes, want %d", name, size-progress.Left, opt.pieceMin)
		}

		for g.firstSyncs.any() {
			commit(t, g, next(t, g))
		}
	}
}

// Before a stop, an adopted image gets the writes that are not committed, and they are still sent
// afterwards. An unsent snapshot takes precedence.
func TestCompleteImages(t *testing.T) {
	g := newShortGroup(t)
	g.SetReplication(true)
	g.catchUp()

	mustWrite(t, g.v, 0, fill(2, 4096))
	seal(t, g.Group, "unsent")
	if behind := g.CompleteImages(); len(behind) != 1 || behind[0] != g.v {
		t.Fatalf("with an unsent snapshot, %d images are named", len(behind))
	}
	g.catchUp()

	mustWrite(t, g.v, 0, fill(3, 4096))
	if behind := g.CompleteImages(); len(behind) > 0 {
		t.Fatalf("%d images lack writes", len(behind))
	}

	got := make([]byte, 4096)
	if err := g.v.base.readBlocks(got, 0); err != nil {
		t.Fatal(err)
	}
	same(t, "the image", got, fill(3, 4096))
	g.catchUp()
}
