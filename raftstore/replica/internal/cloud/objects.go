package cloud

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/manifest"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/pack"
)

// Bucket is the object store that the nodes of a cluster share, together with the cluster's
// agreement on its contents. Its errors are those of package bucket.
type Bucket interface {
	// Put stores an object. The object is durable on return.
	Put(ctx context.Context, content []byte) (pack.ID, error)
	// Fetch reads n bytes of an object at off.
	Fetch(ctx context.Context, id pack.ID, off, n uint32) ([]byte, error)
	// Cached and SetCached read and fill the cache of object ranges on this node's disk.
	Cached(id pack.ID, off, n uint32) []byte
	SetCached(id pack.ID, off uint32, content []byte)
	// Check downloads an object and compares its hash with its name.
	Check(ctx context.Context, id pack.ID, size uint32) error
	// PutCatalogue and Catalogue write and read the second copy of an object's catalogue.
	PutCatalogue(ctx context.Context, id pack.ID, content []byte) error
	Catalogue(ctx context.Context, id pack.ID) ([]byte, error)
	// Sizes lists the objects and the copies of their catalogues.
	Sizes(ctx context.Context) (map[pack.ID]bucket.Sizes, error)
	// Keys, Key and PutKey list, read and write the wrapped data keys that encrypt the objects.
	// With fresh, PutKey does not overwrite an existing key.
	Keys(ctx context.Context) ([]keys.ID, error)
	Key(ctx context.Context, id keys.ID) ([]byte, error)
	PutKey(ctx context.Context, id keys.ID, wrapped []byte, fresh bool) error
	// Add makes the cluster agree on an uploaded object, whose o.Pack is not set yet. It returns
	// the object's number with storepack.Shared set. All nodes learn the number through
	// replica.Set.ChangeObjects.
	Add(ctx context.Context, g ident.GroupID, o storepack.Object) (no uint32, err error)
	// GroupMetadata returns a description from which the group can be recreated with the points in
	// its manifest. foreign lists the objects of other groups that those points refer to.
	GroupMetadata(g ident.GroupID, foreign []uint32) ([]byte, error)
	manifest.Bucket
	// Self returns the identity of this node's data directory.
	Self() ident.UUID
	// Rank returns how many other replicas come before this node for uploading the group's blocks.
	// It is negative if this node should not upload them.
	Rank(g ident.GroupID) int
	// AllowsReferences reports whether all members can read catalogues with references.
	AllowsReferences() bool
}

// BucketObject is an object that the cluster has agreed on.
type BucketObject struct {
	storepack.Object
	Group     ident.GroupID
	Condemned bool // marked for deletion; no new entry may refer to it
}

// Objects is the node's table of the objects in the bucket. It reads objects for the store, tracks
// which of them are in use, and exchanges data keys with the bucket. It is safe for concurrent use.
type Objects struct {
	s           *store.Store
	bucket      Bucket
	uploadAfter time.Duration // see replica.Options.LiftAfter

	atOpen map[uint32]storepack.Nonce // the objects that were already indexed at Open

	wake chan struct{} // wakes the Indexer; has a buffer of one

	keyMu      sync.Mutex       // guards the next two fields and is held during calls to the bucket
	keysSynced bool             // all data keys of the bucket have been imported
	published  map[keys.ID]bool // data keys that this node has uploaded

	mu          sync.Mutex
	byNumber    map[uint32]*object
	all         roaring64.Bitmap // the keys of byNumber
	condemned   roaring64.Bitmap // those of them that are condemned
	toBeIndexed map[uint32]bool
	catalogues  map[pack.ID]*storepack.Catalogue // of objects that this node has uploaded, until they are indexed
	indexedOne  chan struct{}                    // closed and replaced when an object has been indexed
	err         map[string]error                 // current failures, by activity

	manifestPoint map[ident.GroupID]uint64            // see ManifestPoint
	manifests     map[ident.GroupID]*roaring64.Bitmap // objects of this node's manifest of each group; a bitmap is never modified
}

// object is an object in the bucket and this node's use of it.
type object struct {
	BucketObject
	indexed bool
	synced  bool            // the durable state of the index has no reference to it
	pins    int             // writers that are adding references to it
	touched uint64          // incremented by every event that may invalidate synced
	nonce   storepack.Nonce // binds the frames to the object; zero if unknown or unused
}

var _ storepack.Remote = (*Objects)(nil)

// NewObjects returns an empty table of the objects in the bucket via.
func NewObjects(s *store.Store, via Bucket, uploadAfter time.Duration) *Objects {
	return &Objects{
		s:             s,
		bucket:        via,
		uploadAfter:   uploadAfter,
		wake:          make(chan struct{}, 1),
		byNumber:      map[uint32]*object{},
		toBeIndexed:   map[uint32]bool{},
		catalogues:    map[pack.ID]*storepack.Catalogue{},
		indexedOne:    make(chan struct{}),
		err:           map[string]error{},
		published:     map[keys.ID]bool{},
		manifests:     map[ident.GroupID]*roaring64.Bitmap{},
		manifestPoint: map[ident.GroupID]uint64{},
	}
}

func (h *Objects) signal() {
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// Find returns the object with the given pack number, or storepack.ErrNotFound.
func (h *Objects) Find(no uint32) (BucketObject, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if o := h.byNumber[no]; o != nil {
		return o.BucketObject, nil
	}
	return BucketObject{}, fmt.Errorf("%w: object %d is not known to the cluster", storepack.ErrNotFound, no&^storepack.Shared)
}

// Cached implements storepack.Remote.
func (h *Objects) Cached(no uint32, off, n uint32) []byte {
	o, err := h.Find(no)
	if err != nil {
		return nil
	}
	return h.bucket.Cached(o.ID, off, n)
}

// SetCached implements storepack.Remote.
func (h *Objects) SetCached(no uint32, off uint32, content []byte) {
	if o, err := h.Find(no); err == nil {
		h.bucket.SetCached(o.ID, off, content)
	}
}

// Fetch implements storepack.Remote.
func (h *Objects) Fetch(no uint32, off, n uint32) ([]byte, error) {
	o, err := h.Find(no)
	if err != nil {
		return nil, err
	}
	b, err := h.bucket.Fetch(h.s.Ctx, o.ID, off, n)
	return b, objectError(o, err)
}

// End implements storepack.Remote.
func (h *Objects) End(no uint32) uint32 {
	o, err := h.Find(no)
	if err != nil {
		return 0
	}
	return o.Catalogue
}

// objectError translates an error of the bucket into the corresponding error of package storepack.
func objectError(o BucketObject, err error) error {
	kind := storepack.ErrUnreachable
	switch {
	case err == nil:
		return nil
	case errors.Is(err, bucket.ErrNotFound):
		kind = storepack.ErrNotFound
	case errors.Is(err, bucket.ErrDamaged), errors.Is(err, storepack.ErrDamaged):
		kind = storepack.ErrDamaged
	case errors.Is(err, keys.ErrKey), errors.Is(err, keys.ErrVersion), errors.Is(err, keys.ErrRing):
		return fmt.Errorf("object %d (%s): %w", o.Pack&^storepack.Shared, o.ID, err)
	}

	return fmt.Errorf("%w: object %d (%s): %w", kind, o.Pack&^storepack.Shared, o.ID, err)
}

// Set replaces the list of objects.
func (h *Objects) Set(all []BucketObject) {
	there := make(map[uint32]bool, len(all))
	for _, o := range all {
		there[o.Pack] = true
	}

	h.mu.Lock()
	var gone []uint32
	for no := range h.byNumber {
		if !there[no] {
			gone = append(gone, no)
		}
	}
	h.mu.Unlock()
	h.Change(all, gone)
}

// Change adds or updates the objects in changed, and removes those in gone.
func (h *Objects) Change(changed []BucketObject, gone []uint32) {
	h.mu.Lock()
	for _, c := range changed {
		h.all.Add(uint64(c.Pack))
		h.condemned.Remove(uint64(c.Pack))
		if c.Condemned {
			h.condemned.Add(uint64(c.Pack))
		}

		if o := h.byNumber[c.Pack]; o != nil {
			o.BucketObject, o.synced = c, false
			o.touched++
			continue
		}

		o := &object{BucketObject: c}
		o.nonce, o.indexed = h.atOpen[c.Pack]
		h.byNumber[c.Pack] = o

		if !o.indexed {
			h.toBeIndexed[c.Pack] = true
		}
	}

	for _, no := range gone {
		h.all.Remove(uint64(no))
		h.condemned.Remove(uint64(no))
		delete(h.byNumber, no)
		delete(h.toBeIndexed, no)
	}
	h.mu.Unlock()

	for _, no := range gone {
		h.s.PackStore.Forget(no)
		if err := h.s.Index.ForgetObject(no); err != nil {
			h.s.Opt.Logger.Error("replica: cannot remove a bucket object from the index", "object", no&^storepack.Shared, "err", err)
		}
	}

	h.signal()
}

// Pin protects an object from deletion while entries that refer to it are written. It returns false
// if the object is condemned or deleted.
func (h *Objects) Pin(no uint32) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	o := h.byNumber[no]
	if o == nil || o.Condemned {
		return false
	}
	o.pins++
	o.synced = false
	o.touched++
	return true
}

// pinLive is like Pin, but also requires that the group may refer to the object, and that the
// object has no known damage and has live blocks. The node then cannot have confirmed the object's
// deletion, even if it is replaying the Raft log and does not know yet that the object is
// condemned.
func (h *Objects) pinLive(g ident.GroupID, no uint32) (BucketObject, bool) {
	o, err := h.Find(no)
	return o, err == nil && h.mayShare(g, o.Group) && h.s.Index.Packs.Usage(no).Live > 0 && !h.s.DamagedPacks.Has(no) && h.Pin(no)
}

func (h *Objects) mayShare(a, b ident.GroupID) bool {
	domain := h.s.DomainOf(a)
	return a == b || domain != "" && domain == h.s.DomainOf(b)
}

func (h *Objects) unpin(no uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if o := h.byNumber[no]; o != nil {
		o.pins--
	}
}

// Unused reports which objects this node no longer references.
type Unused struct {
	Dead      []uint32 // indexed, unreferenced and not yet condemned
	Confirmed []uint32 // condemned and durably unreferenced; no reference is added while they stay condemned
	Needed    []uint32 // condemned, but still referenced, and of a group that the node follows
	Past      int      // number of objects that only a current manifest references
}

// Unused reports which objects this node no longer references. replica.Set.ObjectUse documents the
// contract.
func (h *Objects) Unused(follows func(ident.GroupID) bool, limit int) (Unused, error) {
	u, fresh := h.use(follows, limit)
	if len(fresh) == 0 {
		return u, nil
	}
	if h.s.Index.Full() != nil {
		return u, nil
	}

	// Record the objects as indexed, so that the node does not refer to them again when it replays
	// the Raft log. No lock is held here, because a disk that fills up now must not block readers.
	for _, f := range fresh {
		if err := h.s.Index.Objects.PutIndexed(f.no, f.nonce); err != nil {
			return Unused{}, err
		}
	}

	if err := h.s.Index.Sync(); err != nil {
		return Unused{}, err
	}

	u.Confirmed = append(u.Confirmed, h.confirm(fresh)...)
	slices.Sort(u.Confirmed)
	return u, nil
}

// unreferenced is a condemned object without references in the index, which may not have been
// synced since.
type unreferenced struct {
	no      uint32
	touched uint64
	nonce   storepack.Nonce
}

// use classifies the objects for Unused. Condemned objects whose lack of references is not known to
// be durable are returned in fresh.
func (h *Objects) use(follows func(ident.GroupID) bool, limit int) (u Unused, fresh []unreferenced) {
	h.mu.Lock()
	defer h.mu.Unlock()

	for _, number := range roaring64.Or(h.s.Index.Packs.Unreferenced(&h.all), &h.condemned).ToArray() {
		no := uint32(number)
		o := h.byNumber[no]
		own := follows(o.Group)
		if !own && !o.Condemned {
			continue
		}

		used := h.usedLocked(o)
		if used && o.pins == 0 && h.s.Index.Packs.Usage(no).Live == 0 {
			u.Past++
		}

		switch {
		case !o.Condemned && !used && o.indexed && len(u.Dead) < limit:
			u.Dead = append(u.Dead, no)
		case o.Condemned && used && own && len(u.Needed) < limit:
			u.Needed = append(u.Needed, no)
		case o.Condemned && !used && len(u.Confirmed)+len(fresh) < limit:
			if o.synced {
				u.Confirmed = append(u.Confirmed, no)
			} else {
				fresh = append(fresh, unreferenced{no, o.touched, o.nonce})
			}
		}
	}

	return u, fresh
}

func (h *Objects) usedLocked(o *object) bool {
	if o.pins > 0 || h.s.Index.Packs.Usage(o.Pack).Live > 0 {
		return true
	}
	for _, named := range h.manifests {
		if named.Contains(uint64(o.Pack)) {
			return true
		}
	}
	return false
}

// confirm is called after the index was synced. It marks and returns the objects that were neither
// spared nor referenced meanwhile.
func (h *Objects) confirm(fresh []unreferenced) []uint32 {
	h.mu.Lock()
	defer h.mu.Unlock()

	var out []uint32
	for _, f := range fresh {
		o := h.byNumber[f.no]
		if o == nil || o.touched != f.touched || !o.Condemned || h.usedLocked(o) {
			continue
		}
		o.indexed, o.synced = true, true
		delete(h.toBeIndexed, f.no)
		out = append(out, f.no)
	}

	return out
}

// setError records the failure of an activity, or clears it if err is nil.
func (h *Objects) setError(what string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil {
		delete(h.err, what)
		return
	}
	if h.err[what] == nil {
		h.s.Opt.Logger.Error("replica: error while "+what, "err", err)
	}
	h.err[what] = err
}

// catalogue returns the table of contents of an object.
func (h *Objects) catalogue(ctx context.Context, o BucketObject) (*storepack.Catalogue, error) {
	h.mu.Lock()
	c := h.catalogues[o.ID]
	h.mu.Unlock()

	if c != nil {
		return c, nil
	}

	b, err := h.bucket.Fetch(ctx, o.ID, o.Catalogue, o.Size-o.Catalogue)
	if err == nil {
		c, err = storepack.ParseCatalogue(b, o.Catalogue, h)
	}
	if err != nil {
		return nil, objectError(o, err)
	}
	if c.Group != o.Group {
		return nil, fmt.Errorf("%w: object %s belongs to group %s, but is registered for %s", storepack.ErrDamaged, o.ID, c.Group, o.Group)
	}
	return c, nil
}

// waitIndexed waits until this node has indexed the object or the object is deleted. It fails after
// indexWait.
func (h *Objects) waitIndexed(ctx context.Context, no uint32) error {
	timer := time.NewTimer(indexWait)
	defer timer.Stop()

	known := false
	for {
		h.mu.Lock()
		o, news := h.byNumber[no], h.indexedOne
		done := known && o == nil || o != nil && o.indexed
		known = known || o != nil
		h.mu.Unlock()

		if done {
			return nil
		}

		select {
		case <-news:
		case <-time.After(100 * time.Millisecond): // this node may not have applied the agreement yet
		case <-timer.C:
			return fmt.Errorf("object %d of the bucket is not indexed within %v", no&^storepack.Shared, indexWait)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Load reads the indexed objects and the manifests' objects from the index. It must be called
// before the table is used.
func (h *Objects) Load() (err error) {
	if h.atOpen, err = h.s.Index.Objects.Indexed(); err == nil {
		h.manifests, err = h.s.Index.Objects.Manifests()
	}
	return err
}

// Unindexed lists the objects that the Indexer has not processed yet.
func (h *Objects) Unindexed() []uint32 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Sorted(maps.Keys(h.toBeIndexed))
}

// noteIndexed records that every entry that can refer to the object does so.
func (h *Objects) noteIndexed(o BucketObject, nonce storepack.Nonce) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if known := h.byNumber[o.Pack]; known != nil {
		known.indexed, known.nonce = true, nonce
	}
	delete(h.toBeIndexed, o.Pack)
	delete(h.catalogues, o.ID)
	close(h.indexedOne)
	h.indexedOne = make(chan struct{})
}

// Err returns the errors that currently keep this node from using the bucket, or nil.
func (h *Objects) Err() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var errs []error
	for _, what := range slices.Sorted(maps.Keys(h.err)) {
		errs = append(errs, fmt.Errorf("%s: %w", what, h.err[what]))
	}
	return errors.Join(errs...)
}

// Numbers returns the pack numbers of all objects in ascending order.
func (h *Objects) Numbers() []uint32 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Sorted(maps.Keys(h.byNumber))
}

// cacheCatalogue keeps the catalogue of an uploaded object until the object is indexed, which saves
// downloading it.
func (h *Objects) cacheCatalogue(id pack.ID, c *storepack.Catalogue) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.catalogues[id] = c
}

func (h *Objects) dropCatalogue(id pack.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.catalogues, id)
}

// mostlyDead lists the objects that are worth rewriting. It skips an object whose live block count
// still equals the one in tried.
func (h *Objects) mostlyDead(tried map[uint32]int64) []BucketObject {
	usage := h.s.Index.Packs.Sparse()
	h.mu.Lock()
	defer h.mu.Unlock()
	var victims []BucketObject
	for no, u := range usage {
		if o := h.byNumber[no]; o != nil && o.indexed && !o.Condemned && tried[no] != u.Live {
			victims = append(victims, o.BucketObject)
		}
	}
	return victims
}

// Rank returns Bucket.Rank for the group.
func (h *Objects) Rank(id ident.GroupID) int { return h.bucket.Rank(id) }

// Verify downloads an object and checks it against its name.
func (h *Objects) Verify(ctx context.Context, o BucketObject) error {
	return h.bucket.Check(ctx, o.ID, o.Size)
}

// CheckFrames downloads frames of one object, which must be in ascending order, with one request,
// and verifies their checksums.
func (h *Objects) CheckFrames(ctx context.Context, frames []storepack.Ref) error {
	first, last := frames[0], frames[len(frames)-1]
	o, err := h.Find(first.Pack)
	if err != nil {
		return err
	}

	b, err := h.bucket.Fetch(ctx, o.ID, first.At, last.At+last.Len-first.At)
	if err != nil {
		return objectError(o, err)
	}

	for _, f := range frames {
		if _, err := pack.ParseFrame(b[f.At-first.At:], f.At); err != nil {
			return fmt.Errorf("%w: object %s: %w", storepack.ErrDamaged, o.ID, err)
		}
	}

	return nil
}

// PackDeleter deletes the local store packs whose blocks have moved to the bucket.
type PackDeleter interface {
	// DeleteDead deletes the packs that have no live block.
	DeleteDead() error
	// EndLingering deletes the dead packs that were kept only for points which are in a manifest as
	// of the given time.
	EndLingering(time.Time)
}
