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
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/past"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/pack"
)

// Bucket is the bucket in which the nodes of a cluster keep store packs together, and the agreement on what is in it.
// Errors are those of package bucket.
type Bucket interface {
	// Put stores an object, durable on return.
	Put(ctx context.Context, content []byte) (pack.ID, error)
	// Fetch reads n bytes of an object at off.
	Fetch(ctx context.Context, id pack.ID, off, n uint32) ([]byte, error)
	// Cached and Keep are the cache of ranges on this node's disk.
	Cached(id pack.ID, off, n uint32) []byte
	Keep(id pack.ID, off uint32, content []byte)
	// Check reads an object whole and compares it with its name.
	Check(ctx context.Context, id pack.ID, size uint32) error
	// Keys, Key and PutKey are the wrapped data keys with which objects are encrypted; fresh leaves a key that is there as it is.
	Keys(ctx context.Context) ([]keys.ID, error)
	Key(ctx context.Context, id keys.ID) ([]byte, error)
	PutKey(ctx context.Context, id keys.ID, wrapped []byte, fresh bool) error
	// Add has the cluster agree on an object that was put; o.Pack is not set. The number that it gets comes, on all nodes,
	// by ChangeObjects; Add returns it with storepack.Shared set.
	Add(ctx context.Context, g ident.GroupID, o storepack.Object) (no uint32, err error)
	// About describes a group, so that it can be made again with the points that its past tells of.
	About(g ident.GroupID) ([]byte, error)
	past.Bucket
	// Self is the identity of this node's folder.
	Self() ident.UUID
	// Rank returns how many replicas of the group should put its blocks into the bucket rather than this node; below 0:
	// this node should not.
	Rank(g ident.GroupID) int
}

// BucketObject is an object that the cluster has agreed on.
type BucketObject struct {
	storepack.Object
	Group     ident.GroupID
	Condemned bool // entries must not begin to refer to it
}

// Objects is what a Set knows of the objects in the bucket, and reads them for the store. The Set owns it; lifter, indexer and
// historian work by it. It calls the bucket and the stores, and guards the table of objects and the data keys.
type Objects struct {
	s           *store.Store
	bucket      Bucket
	uploadAfter time.Duration // see replica.Options.LiftAfter

	atOpen map[uint32]storepack.Nonce // objects that were indexed when the set was opened

	wake chan struct{} // buffers one: an object may be indexed

	keyMu      sync.Mutex       // guards the two below, over calls to the bucket
	keysSynced bool             // all data keys of the bucket were taken over
	published  map[keys.ID]bool // data keys that are in the bucket

	mu          sync.Mutex
	objects     map[uint32]*object
	toBeIndexed map[uint32]bool
	catalogues  map[pack.ID]*storepack.Catalogue // of objects that this node has put, until they are indexed
	indexedOne  chan struct{}                    // closed when an object was indexed
	err         map[string]error                 // what does not work now, by what it is

	manifestPoint map[ident.GroupID]uint64            // see Told
	manifests     map[ident.GroupID]*roaring64.Bitmap // objects that the past of a group names, as this node has told it; replaced, never changed
}

// object is one object, and this node's use of it.
type object struct {
	BucketObject
	indexed bool
	synced  bool            // that nothing refers to it was seen on stable storage
	pins    int             // entries that refer to it are being written
	touched uint64          // counts what may have ended synced
	nonce   storepack.Nonce // once it is known, if frames are bound to it
}

var _ storepack.Remote = (*Objects)(nil)

// NewObjects returns an empty table of the objects in the bucket via.
func NewObjects(s *store.Store, via Bucket, uploadAfter time.Duration) *Objects {
	return &Objects{s: s, bucket: via, uploadAfter: uploadAfter, wake: make(chan struct{}, 1),
		objects: map[uint32]*object{}, toBeIndexed: map[uint32]bool{},
		catalogues: map[pack.ID]*storepack.Catalogue{}, indexedOne: make(chan struct{}), err: map[string]error{}, published: map[keys.ID]bool{},
		manifests: map[ident.GroupID]*roaring64.Bitmap{}, manifestPoint: map[ident.GroupID]uint64{}}
}

func (h *Objects) signal() {
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

func (h *Objects) Find(no uint32) (BucketObject, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if o := h.objects[no]; o != nil {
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

// Keep implements storepack.Remote.
func (h *Objects) Keep(no uint32, off uint32, content []byte) {
	if o, err := h.Find(no); err == nil {
		h.bucket.Keep(o.ID, off, content)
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

// objectError gives errors of the bucket the meaning that those of store packs have.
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

func (h *Objects) Set(all []BucketObject) {
	there := make(map[uint32]bool, len(all))
	for _, o := range all {
		there[o.Pack] = true
	}
	h.mu.Lock()
	var gone []uint32
	for no := range h.objects {
		if !there[no] {
			gone = append(gone, no)
		}
	}
	h.mu.Unlock()
	h.Change(all, gone)
}

func (h *Objects) Change(changed []BucketObject, gone []uint32) {
	h.mu.Lock()
	for _, c := range changed {
		if o := h.objects[c.Pack]; o != nil {
			o.BucketObject, o.synced = c, false
			o.touched++
			continue
		}
		o := &object{BucketObject: c}
		o.nonce, o.indexed = h.atOpen[c.Pack]
		h.objects[c.Pack] = o
		if !o.indexed {
			h.toBeIndexed[c.Pack] = true
		}
	}
	for _, no := range gone {
		delete(h.objects, no)
		delete(h.toBeIndexed, no)
	}
	h.mu.Unlock()
	for _, no := range gone {
		h.s.Packs.Forget(no)
		if err := h.s.Index.ForgetObject(no); err != nil {
			h.s.Opt.Logger.Error("replica: forget an object of the bucket", "object", no&^storepack.Shared, "err", err)
		}
	}
	h.signal()
}

// Pin keeps an object from being deleted while entries that refer to it are written; false: it is condemned or gone.
func (h *Objects) Pin(no uint32) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	o := h.objects[no]
	if o == nil || o.Condemned {
		return false
	}
	o.pins++
	o.synced = false
	o.touched++
	return true
}

func (h *Objects) unpin(no uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if o := h.objects[no]; o != nil {
		o.pins--
	}
}

// Unused says which objects nothing on this node refers to.
type Unused struct {
	Dead      []uint32 // indexed and not condemned
	Confirmed []uint32 // condemned: nothing refers to them, on stable storage, and nothing will while they are
	Needed    []uint32 // condemned, and yet something does
	Past      int      // referred to by nothing but the past of their group, until there is a newer one
}

func (h *Objects) Unused(follows func(ident.GroupID) bool, limit int) (Unused, error) {
	u, fresh := h.use(follows, limit)
	if len(fresh) == 0 {
		return u, nil
	}
	if h.s.Index.Full() != nil {
		return u, nil
	}
	// Indexed for good: not even a node that lives through the agreement again will begin to refer to them. No lock is taken:
	// a disk that runs full now must not delay those who read.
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

// unreferenced is a condemned object that nothing refers to, but perhaps on stable storage.
type unreferenced struct {
	no      uint32
	touched uint64
	nonce   storepack.Nonce
}

// use finds what ObjectUse tells. Of condemned objects that nothing refers to it returns apart those of which that was not
// synced yet.
func (h *Objects) use(follows func(ident.GroupID) bool, limit int) (u Unused, fresh []unreferenced) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, no := range slices.Sorted(maps.Keys(h.objects)) {
		o := h.objects[no]
		if !follows(o.Group) {
			continue
		}
		used := h.usedLocked(o)
		if used && o.pins == 0 && h.s.Index.Packs.Usage(no).Live == 0 {
			u.Past++
		}
		switch {
		case !o.Condemned && !used && o.indexed && len(u.Dead) < limit:
			u.Dead = append(u.Dead, no)
		case o.Condemned && used && len(u.Needed) < limit:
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
	told := h.manifests[o.Group]
	return o.pins > 0 || h.s.Index.Packs.Usage(o.Pack).Live > 0 || told != nil && told.Contains(uint64(o.Pack))
}

// confirm takes note that nothing refers to the objects, on stable storage, and returns those of which that is true: none that
// was spared or referred to meanwhile.
func (h *Objects) confirm(fresh []unreferenced) []uint32 {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []uint32
	for _, f := range fresh {
		o := h.objects[f.no]
		if o == nil || o.touched != f.touched || !o.Condemned || h.usedLocked(o) {
			continue
		}
		o.indexed, o.synced = true, true
		delete(h.toBeIndexed, f.no)
		out = append(out, f.no)
	}
	return out
}

// setError notes what does not work, or with nil that it does.
func (h *Objects) setError(what string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil {
		delete(h.err, what)
		return
	}
	if h.err[what] == nil {
		h.s.Opt.Logger.Error("replica: "+what, "err", err)
	}
	h.err[what] = err
}

// catalogue returns what is in an object.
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
		return nil, fmt.Errorf("%w: object %s is of group %s, agreed on is %s", storepack.ErrDamaged, o.ID, c.Group, o.Group)
	}
	return c, nil
}

// waitIndexed returns when an object is indexed here, or is gone, or that takes too long.
func (h *Objects) waitIndexed(ctx context.Context, no uint32) error {
	timer := time.NewTimer(indexWait)
	defer timer.Stop()
	known := false
	for {
		h.mu.Lock()
		o, news := h.objects[no], h.indexedOne
		done := known && o == nil || o != nil && o.indexed
		known = known || o != nil
		h.mu.Unlock()
		if done {
			return nil
		}
		select {
		case <-news:
		case <-time.After(100 * time.Millisecond): // the cluster's agreement is on its way here
		case <-timer.C:
			return fmt.Errorf("object %d of the bucket is not indexed within %v", no&^storepack.Shared, indexWait)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Load reads what the index has noted of the bucket.
func (h *Objects) Load() (err error) {
	if h.atOpen, err = h.s.Index.Objects.Indexed(); err == nil {
		h.manifests, err = h.s.Index.Objects.Pasts()
	}
	return err
}

// Unindexed lists the objects that entries do not refer to yet.
func (h *Objects) Unindexed() []uint32 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Sorted(maps.Keys(h.toBeIndexed))
}

// noteIndexed takes note that entries refer to an object wherever they can.
func (h *Objects) noteIndexed(o BucketObject, nonce storepack.Nonce) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if known := h.objects[o.Pack]; known != nil {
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
	return slices.Sorted(maps.Keys(h.objects))
}

// cacheCatalogue keeps the catalogue of an uploaded object until the object is indexed, which saves downloading it.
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

// mostlyDead lists the objects that are worth rewriting. It skips an object whose live block count still equals the one in tried.
func (h *Objects) mostlyDead(tried map[uint32]int64) []BucketObject {
	usage := h.s.Index.Packs.All()
	h.mu.Lock()
	defer h.mu.Unlock()
	var victims []BucketObject
	for no, o := range h.objects {
		u := usage[no]
		if o.indexed && !o.Condemned && u.Live > 0 && u.Live*store.CompactDivisor <= u.Total && tried[no] != u.Live {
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

// PackDeleter deletes the local store packs whose blocks have moved to the bucket.
type PackDeleter interface {
	// DeleteDead deletes the packs that have no live block.
	DeleteDead() error
	// EndLingering deletes the dead packs that were kept only for points which are in a manifest as of the given time.
	EndLingering(time.Time)
}
