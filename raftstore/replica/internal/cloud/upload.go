package cloud

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/backoff"
)

// Timing of the Uploader.
const (
	uploadPollMax = 5 * time.Second // longest pause between two rounds
	indexWait     = time.Minute     // time allowed for this node to index an object that it has uploaded
	rankPatience  = 2               // upload delays that a replica waits for each replica ranked before it
)

// Uploader copies live blocks from local store packs into objects in the bucket, and makes the cluster agree on the objects. Each
// object holds blocks of one group. The local copies stay until the object is indexed. A crash before the agreement leaves an
// orphaned object, which the cluster deletes later. An Uploader is not safe for concurrent use.
type Uploader struct {
	objects  *Objects
	groups   *group.Table
	deleter  PackDeleter
	seen     map[uint32]time.Time              // when each pack was first seen
	groupsIn map[uint32]map[ident.GroupID]bool // the groups that have blocks in each closed pack
	tried    map[uint32]int64                  // live block counts of objects that a rewrite could not empty
}

// NewUploader returns an Uploader for the groups in the table.
func NewUploader(h *Objects, groups *group.Table, deleter PackDeleter) *Uploader {
	return &Uploader{objects: h, groups: groups, deleter: deleter,
		seen: map[uint32]time.Time{}, groupsIn: map[uint32]map[ident.GroupID]bool{}, tried: map[uint32]int64{}}
}

// Run uploads blocks and writes manifests until the store is closed.
func (u *Uploader) Run() {
	s := u.objects.s
	s.LowerPriority()
	t := NewManifestWriter(u.objects, u.groups, u.deleter)
	for backoff.Sleep(s.Ctx, min(u.objects.uploadAfter/2, uploadPollMax)) == nil {
		err := errors.Join(u.Round(s.Ctx, time.Now()), u.RewriteSparse(s.Ctx))
		manifestErr := t.round(s.Ctx, time.Now())
		if s.Ctx.Err() != nil {
			return
		}
		u.objects.setError("storing packs in the bucket", err)
		u.objects.setError("uploading the lists of recovery points", manifestErr)
	}
}

// Round closes the packs that have waited long enough, and uploads the blocks that are due.
func (u *Uploader) Round(ctx context.Context, now time.Time) error {
	s := u.objects.s
	if err := u.objects.syncKeys(ctx); err != nil {
		return err
	}
	there := s.PackStore.Packs()
	var errs []error
	for no := range there {
		if _, known := u.seen[no]; !known {
			u.seen[no] = now
		}
		if !s.PackStore.Closed(no) && now.Sub(u.seen[no]) >= u.objects.uploadAfter {
			errs = append(errs, s.PackStore.FinishPack())
		}
		if s.PackStore.Closed(no) && s.Index.Packs.Usage(no).Live == 0 {
			s.Index.Packs.PutDead(no) // its blocks may have died while it was still open
		}
	}
	errs = append(errs, u.deleter.DeleteDead())
	for no := range u.seen {
		if _, ok := there[no]; !ok {
			delete(u.seen, no)
			delete(u.groupsIn, no)
		}
	}
	groups, err := u.due(now)
	errs = append(errs, err)
	for id, frames := range groups {
		if err := u.uploadFrames(ctx, id, frames); err != nil {
			errs = append(errs, fmt.Errorf("group %s: %w", id, err))
			if errors.Is(err, storepack.ErrUnreachable) || errors.Is(err, bucket.ErrUnavailable) || ctx.Err() != nil {
				break // the other groups would only run into the same timeout
			}
		}
	}
	return errors.Join(errs...)
}

// due returns, by group, the frames of closed packs that it is this node's turn to upload.
func (u *Uploader) due(now time.Time) (map[ident.GroupID][]store.Frame, error) {
	s := u.objects.s
	var o *store.Owners
	out := map[ident.GroupID][]store.Frame{}
	var errs []error
	for no := range s.PackStore.Packs() {
		if !s.PackStore.Closed(no) || s.Index.Packs.Usage(no).Live == 0 || !u.anyDue(no, now) {
			continue
		}
		if o == nil {
			var err error
			if o, err = s.Owners(); err != nil {
				return nil, err
			}
		}
		frames, bad, err := o.Survey(no)
		errs = append(errs, bad)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		u.groupsIn[no] = map[ident.GroupID]bool{}
		for id, list := range frames {
			u.groupsIn[no][id] = true
			if u.isDue(id, no, now) {
				out[id] = append(out[id], list...)
			}
		}
	}
	return out, errors.Join(errs...)
}

func (u *Uploader) isDue(id ident.GroupID, no uint32, now time.Time) bool {
	rank := u.objects.bucket.Rank(id)
	return rank >= 0 && now.Sub(u.seen[no]) >= time.Duration(rank*rankPatience)*u.objects.uploadAfter
}

// anyDue reports whether a pack may have frames that are due.
func (u *Uploader) anyDue(no uint32, now time.Time) bool {
	groups, known := u.groupsIn[no]
	for id := range groups {
		if u.isDue(id, no, now) {
			return true
		}
	}
	return !known
}

// uploadFrames uploads the live blocks of a group's frames as a series of objects. It skips unreadable frames, so that they do
// not hold up the others, and returns the first such error at the end.
func (u *Uploader) uploadFrames(ctx context.Context, id ident.GroupID, frames []store.Frame) error {
	slices.SortFunc(frames, func(a, b store.Frame) int {
		for _, d := range []int64{int64(a.Head.Volume) - int64(b.Head.Volume), int64(a.Head.Point) - int64(b.Head.Point),
			int64(a.Head.Slots[0].Slot) - int64(b.Head.Slots[0].Slot)} {
			if d != 0 {
				return int(min(max(d, -1), 1))
			}
		}
		return 0
	})
	g, err := u.groups.Get(id)
	if err != nil {
		return err
	}
	var bad error
	for len(frames) > 0 {
		built, n, err := u.gather(g, frames, &bad)
		if err != nil {
			return err
		}
		frames = frames[n:]
		if built == nil {
			continue
		}
		if err := u.upload(ctx, id, built); err != nil {
			return err
		}
	}
	return bad
}

// newObject is an object that has been built but not uploaded.
type newObject struct {
	storepack.Object
	content   []byte
	catalogue *storepack.Catalogue
	key       keys.ID // valid if encrypted is set
	encrypted bool
}

// gather builds an object from the live blocks of as many frames as fit, and returns the number of frames consumed. The object is
// nil if none of their blocks is live. The first damaged frame is reported in bad.
func (u *Uploader) gather(g *group.Group, frames []store.Frame, bad *error) (o *newObject, n int, err error) {
	if storepack.IsShared(frames[0].Ref.Pack) {
		// Only this goroutine moves blocks out of objects, and reading from the bucket must not delay new points.
		return u.build(g, frames, bad)
	}
	g.Exclusive(func() { o, n, err = u.build(g, frames, bad) })
	return o, n, err
}

// build implements gather, which does the locking.
func (u *Uploader) build(g *group.Group, frames []store.Frame, bad *error) (*newObject, int, error) {
	volumes, numbers, err := u.objects.s.VolumesOf(g.ID())
	if err != nil {
		return nil, 0, err
	}
	encrypter, err := u.objects.s.Opt.Keys.Encrypter(u.objects.s.Ctx, g.ID())
	if err != nil {
		return nil, 0, err
	}
	m, err := u.objects.s.Index.NewMover()
	if err != nil {
		return nil, 0, err
	}
	b := objectBuilder{bad: bad, s: u.objects.s, m: m, numbers: map[uint32][]uint32{}, volumes: volumes, positions: map[ident.VolumeID]uint32{}}
	for n, id := range volumes {
		b.numbers[n] = numbers[id]
	}
	b.catalogue.Group = g.ID()
	if _, err := rand.Read(b.catalogue.Nonce[:]); err != nil {
		return nil, 0, errors.Join(err, m.Close())
	}
	b.builder.Encrypter, b.builder.Bound = encrypter, &b.catalogue.Nonce
	n := 0
	for n < len(frames) && !b.builder.Full() && err == nil {
		err = b.frame(&frames[n])
		n++
	}
	if err = errors.Join(err, m.Close()); err != nil || b.builder.Empty() {
		return nil, n, err
	}
	out := &newObject{catalogue: &b.catalogue}
	if encrypter != nil {
		out.key, out.encrypted = encrypter.Key(), true
	}
	if out.content, out.Catalogue, err = b.builder.Object(&b.catalogue); err != nil {
		return nil, 0, err
	}
	out.Size, out.Newest = uint32(len(out.content)), b.newest
	return out, n, out.check(u.objects.s.Opt.Keys)
}

// objectBuilder collects the blocks of one object.
type objectBuilder struct {
	s       *store.Store
	m       *index.Mover
	numbers map[uint32][]uint32 // all numbers of a volume, by each of them
	builder storepack.Builder

	// The volume, point and last slot of the frame that is being built.
	volume uint32
	point  uint64
	slot   uint64

	volumes   map[uint32]ident.VolumeID
	positions map[ident.VolumeID]uint32
	catalogue storepack.Catalogue
	newest    uint64
	began     bool
	bad       *error // receives the error of the first damaged frame
}

// frame adds the live blocks of a frame.
func (b *objectBuilder) frame(f *store.Frame) error {
	if _, known := b.volumes[f.Head.Volume]; !known {
		return nil
	}
	need := make([]store.Live, len(f.Head.Slots))
	var all store.Live
	first := uint8(0)
	for i, c := range f.Head.Slots {
		var err error
		if need[i], err = store.LiveBlocks(b.m, b.numbers, f, c, first); err != nil {
			return err
		}
		all.Data, all.Zero = all.Data|need[i].Data, all.Zero|need[i].Zero
		first += uint8(c.DataBlocks())
	}
	if all.Data|all.Zero == 0 {
		return nil
	}
	var content *storepack.Frame
	if all.Data != 0 {
		var err error
		if content, err = b.s.PackStore.Read(f.Ref); store.IsDamage(err) {
			*b.bad = cmp.Or(*b.bad, err)
			return nil
		}
		if err != nil {
			return err
		}
	}
	b.start(f)
	first = 0
	for i, c := range f.Head.Slots {
		b.put(f, c, first, need[i], content)
		first += uint8(c.DataBlocks())
	}
	return nil
}

// start begins a new run for the volume and point of f, unless f continues the current run.
func (b *objectBuilder) start(f *store.Frame) {
	b.newest = max(b.newest, f.Head.Point)
	if b.began && b.volume == f.Head.Volume && b.point == f.Head.Point && f.Head.Slots[0].Slot > b.slot {
		return
	}
	id := b.volumes[f.Head.Volume]
	position, ok := b.positions[id]
	if !ok {
		position = uint32(len(b.catalogue.Volumes))
		b.catalogue.Volumes = append(b.catalogue.Volumes, id)
		b.positions[id] = position
	}
	b.began, b.volume, b.point = true, f.Head.Volume, f.Head.Point
	b.builder.Start(position, f.Head.Point)
}

func (b *objectBuilder) put(f *store.Frame, c storepack.SlotChange, first uint8, n store.Live, content *storepack.Frame) {
	if n.Data|n.Zero == 0 {
		return
	}
	var blocks []storepack.Block
	at := first
	for i := range uint8(index.SlotBlocks) {
		bit := uint16(1) << i
		switch {
		case n.Data&bit != 0:
			h := f.Head.Blocks[at]
			blocks = append(blocks, storepack.Block{Index: i, Class: h.Class, Leaf: h.Leaf, Data: content.Block(int(at))})
		case n.Zero&bit != 0:
			blocks = append(blocks, storepack.Block{Index: i})
		}
		if c.Data&bit != 0 {
			at++
		}
	}
	b.builder.Add(c.Slot, blocks)
	b.slot = c.Slot
}

// check decodes the object again before anything depends on it.
func (o *newObject) check(ring *keys.Ring) error {
	if err := storepack.CheckObject(o.content, o.Catalogue, ring); err != nil {
		return fmt.Errorf("an object failed verification before its upload to the bucket: %w", err)
	}
	return nil
}

// upload stores an object in the bucket, makes the cluster agree on it, and waits until this node has indexed it.
func (u *Uploader) upload(ctx context.Context, id ident.GroupID, o *newObject) (err error) {
	h := u.objects
	if o.encrypted {
		if err := h.publishKey(ctx, o.key); err != nil {
			return err
		}
	}
	if o.ID, err = h.bucket.Put(ctx, o.content); err != nil {
		return err
	}
	h.cacheCatalogue(o.ID, o.catalogue)
	for i := range o.catalogue.Frames {
		f := &o.catalogue.Frames[i]
		h.bucket.SetCached(o.ID, f.At, o.content[f.At:f.At+f.Len])
	}
	no, err := h.bucket.Add(ctx, id, o.Object)
	if err != nil {
		h.dropCatalogue(o.ID)
		return err
	}
	return h.waitIndexed(ctx, no)
}

// RewriteSparse copies the live blocks of mostly dead objects into new objects.
func (u *Uploader) RewriteSparse(ctx context.Context) error {
	h := u.objects
	var bad error
	for _, o := range h.mostlyDead(u.tried) {
		if h.bucket.Rank(o.Group) != 0 {
			continue
		}
		if !h.Pin(o.Pack) {
			continue
		}
		frames, err := u.framesOf(ctx, o)
		if err == nil {
			err = u.uploadFrames(ctx, o.Group, frames)
		}
		h.unpin(o.Pack)
		if err != nil {
			err = fmt.Errorf("empty object %d of the bucket: %w", o.Pack&^storepack.Shared, err)
		}
		if err != nil && !store.IsDamage(err) {
			return err
		}
		bad = cmp.Or(bad, err)
		u.tried[o.Pack] = h.s.Index.Packs.Usage(o.Pack).Live
	}
	return bad
}

// framesOf lists the frames of an object, translated to the volume numbers of this node's index.
func (u *Uploader) framesOf(ctx context.Context, o BucketObject) ([]store.Frame, error) {
	c, err := u.objects.catalogue(ctx, o)
	if err != nil {
		return nil, err
	}
	_, numbers, err := u.objects.s.VolumesOf(o.Group)
	if err != nil {
		return nil, err
	}
	var out []store.Frame
	for _, f := range c.Frames {
		same := numbers[c.Volumes[f.Volume]]
		if len(same) == 0 {
			continue
		}
		head := f.Head
		head.Volume = same[0]
		out = append(out, store.Frame{Ref: storepack.Ref{Pack: o.Pack, At: f.At, Len: f.Len}, Head: head})
	}
	return out, nil
}
