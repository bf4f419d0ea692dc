package meta

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// Limits on the bucket's metadata.
const (
	MaxObjectNumber = 1<<31 - 1 // the highest number that an object can get
	bansMax         = 1 << 12   // the number of banned objects that are remembered
)

// Object is a store pack in the bucket that all nodes share. The bucket names it by its ID. Indexes
// refer to it by its number, which AddObject assigns.
//
// Invariant: the object is complete in the bucket from the command that adds it until the command
// that drops it.
type Object struct {
	Number    uint32 // starts at 1 and is never reused
	Group     ident.GroupID
	ID        pack.ID
	Size      uint32 // bytes
	Catalogue uint32 // offset of the frame that lists the object's contents
	Newest    uint64 // number of the newest point whose changes the object contains
	Condemned bool   // marked for deletion; no node may add a reference to it
}

func (o *Object) code(c *coder) {
	c.uint32(&o.Number)
	c.fixed(o.Group.UUID[:])
	c.fixed(o.ID[:])
	c.uint32(&o.Size)
	c.uint32(&o.Catalogue)
	c.uvarint(&o.Newest)
	c.flag(&o.Condemned)
}

// Objects is the cluster's record of the objects in its bucket.
type Objects struct {
	bucket ident.UUID // zero until the first object is stored
	last   uint32     // highest number assigned
	known  objectTable
	bans   []pack.ID // oldest first; copy-on-write
}

func (o *Objects) clone() Objects {
	c := *o
	c.known = o.known.clone()
	return c
}

// codeBucket encodes or decodes all fields except the objects themselves.
func (o *Objects) codeBucket(c *coder) {
	c.fixed(o.bucket[:])
	c.uint32(&o.last)
	list(c, &o.bans, bansMax, len(pack.ID{}), func(id *pack.ID) { c.fixed(id[:]) })
}

// AddObject registers a store pack that is durably stored in the bucket, and assigns its number.
// Adding the same object again returns the existing number.
type AddObject struct {
	Bucket ident.UUID
	Object Object // Number must be 0 and Condemned false
}

// MarkObjects condemns objects that no node references, spares condemned objects that a node does
// reference, or drops condemned objects that have been deleted from the bucket. It skips unknown
// objects, and drops only condemned ones.
type MarkObjects struct {
	Mark    Mark
	Numbers []uint32
}

// Mark selects the action of MarkObjects.
type Mark uint8

// The actions of MarkObjects. The values are part of the stored format.
const (
	Condemn Mark = 1
	Spare   Mark = 2
	Drop    Mark = 3
)

// BanObjects prevents unregistered objects in the bucket from being added later, because they are
// about to be deleted. Registered objects are skipped. Result.Banned lists the others.
type BanObjects struct{ IDs []pack.ID }

func (*AddObject) Kind() Kind   { return KindAddObject }
func (*MarkObjects) Kind() Kind { return KindMarkObjects }
func (*BanObjects) Kind() Kind  { return KindBanObjects }

func (m *AddObject) code(c *coder) {
	c.fixed(m.Bucket[:])
	m.Object.code(c)
}

func (m *MarkObjects) code(c *coder) {
	b := [1]byte{byte(m.Mark)}
	c.fixed(b[:])
	m.Mark = Mark(b[0])
	list(c, &m.Numbers, MaxListItems, 1, c.uint32)
}

func (m *BanObjects) code(c *coder) {
	list(c, &m.IDs, bansMax, len(pack.ID{}), func(id *pack.ID) { c.fixed(id[:]) })
}

func (m *AddObject) apply(s *State, _ uint64) Result {
	o, x := &s.Objects, m.Object
	if x.Number != 0 || x.Condemned || m.Bucket.IsZero() || x.Size > pack.MaxBytes || x.Catalogue < pack.HeaderBytes || x.Catalogue >= x.Size {
		return refuse(rpc.ErrBadRequest, "object %s of %d bytes with its catalogue at %d in bucket %s", x.ID, x.Size, x.Catalogue, m.Bucket)
	}

	g, err := s.group(x.Group)
	if err != nil {
		return Result{Err: err}
	}

	switch known := o.known.named(x.ID); {
	case !o.bucket.IsZero() && o.bucket != m.Bucket:
		return refuse(rpc.ErrForeign, "bucket %s, this cluster's packs are in bucket %s", m.Bucket, o.bucket)
	case known != nil:
		return Result{Object: o.known.object(known), Repeat: true}
	case slices.Contains(o.bans, x.ID):
		// The object was treated as garbage before it was registered. It must be uploaded again
		// under another ID.
		return Result{Err: fmt.Errorf("object was deleted as unreferenced: %w: %s", rpc.ErrMissing, x.ID)}
	case x.Newest > g.numbers:
		return refuse(rpc.ErrBadRequest, "object %s holds point %d of group %s, which has %d", x.ID, x.Newest, x.Group, g.numbers)
	case o.last == MaxObjectNumber:
		return refuse(rpc.ErrFull, "all %d object numbers are used up", MaxObjectNumber)
	}

	o.bucket = m.Bucket
	o.last++
	x.Number = o.last

	if !o.known.add(x) {
		return refuse(rpc.ErrBadRequest, "object %s would get number %d, but higher numbers are already in use", x.ID, x.Number)
	}
	return Result{Object: x}
}

func (m *MarkObjects) apply(s *State, _ uint64) Result {
	if m.Mark < Condemn || m.Mark > Drop {
		return refuse(rpc.ErrBadRequest, "mark %d of objects", m.Mark)
	}

	for _, n := range m.Numbers {
		x := s.Objects.known.numbered(n)
		switch {
		case x == nil:
		case m.Mark == Drop && x.condemned:
			s.Objects.known.remove(x)
		case m.Mark != Drop && !s.Deleted(s.Objects.known.object(x).Group):
			x.condemned = m.Mark == Condemn
		}
	}

	return Result{Marked: m.Numbers}
}

func (m *BanObjects) apply(s *State, _ uint64) Result {
	bans := slices.Clone(s.Objects.bans)
	var r Result
	for _, id := range m.IDs {
		if s.Objects.known.named(id) != nil {
			continue
		}
		r.Banned = append(r.Banned, id)
		if !slices.Contains(bans, id) {
			bans = append(bans, id)
		}
	}

	s.Objects.bans = bans[max(0, len(bans)-bansMax):]
	return r
}

// Bucket returns the ID of the bucket that holds the cluster's store packs, or zero if none has
// been stored yet.
func (o *Objects) Bucket() ident.UUID { return o.bucket }

// All returns the store packs in the bucket, sorted by number.
func (o *Objects) All() []Object {
	return o.known.list(func(*objectRow) bool { return true })
}

// Of returns a group's store packs in the bucket, sorted by number.
func (o *Objects) Of(g ident.GroupID) []Object {
	no, ok := o.known.groupNo[g]
	if !ok {
		return nil
	}
	return o.known.list(func(r *objectRow) bool { return r.group == no })
}

// ByNumber returns the object with the given number.
func (o *Objects) ByNumber(number uint32) (Object, bool) {
	r := o.known.numbered(number)
	if r == nil {
		return Object{}, false
	}
	return o.known.object(r), true
}

// Has reports whether an object with the given ID has been added and not dropped.
func (o *Objects) Has(id pack.ID) bool { return o.known.named(id) != nil }

// Usage returns the number of objects, and their total size in bytes.
func (o *Objects) Usage() (int, int64) { return o.known.len(), o.known.bytes }
