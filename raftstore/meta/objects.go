package meta

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// Bounds of what is known of the bucket.
const (
	MaxObjectNumber = 1<<31 - 1 // the highest number that an object can get
	bansMax         = 1 << 12   // banned objects that are remembered
)

// Object is a store pack in the bucket that all nodes share. Its name is its ID; its number, given when it is agreed on,
// is what indexes say.
//
// Invariant: the object is whole in the bucket from the command that adds it to the one that drops it.
type Object struct {
	Number    uint32 // from 1, never given twice
	Group     ident.GroupID
	ID        pack.ID
	Size      uint32 // bytes
	Catalogue uint32 // offset of the frame that says what is in it
	Newest    uint64 // number of the newest point whose changes it has
	Condemned bool   // no node may begin to refer to it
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

// Objects is what the cluster knows of its bucket.
type Objects struct {
	bucket ident.UUID // zero: nothing was ever stored there
	last   uint32     // highest number given
	known  objectTable
	bans   []pack.ID // oldest first; replaced, never changed in place
}

func (o *Objects) clone() Objects {
	c := *o
	c.known = o.known.clone()
	return c
}

// codeBucket codes everything but the objects themselves.
func (o *Objects) codeBucket(c *coder) {
	c.fixed(o.bucket[:])
	c.uint32(&o.last)
	list(c, &o.bans, bansMax, len(pack.ID{}), func(id *pack.ID) { c.fixed(id[:]) })
}

// AddObject makes a store pack that was durably stored in the bucket known to all nodes, and gives it its number. The
// same object again answers with the number that it has.
type AddObject struct {
	Bucket ident.UUID
	Object Object // Number is 0, Condemned false
}

// MarkObjects condemns objects that no node refers to, spares condemned ones that a node does refer to, or forgets
// condemned ones that were deleted. Objects that are not there, or not condemned where they should be, are left alone.
type MarkObjects struct {
	Mark    Mark
	Numbers []uint32
}

// Mark is what MarkObjects does.
type Mark uint8

// What MarkObjects does. The numbers are part of the format.
const (
	Condemn Mark = 1
	Spare   Mark = 2
	Drop    Mark = 3
)

// BanObjects keeps objects that lie in the bucket, and that nobody has added, from being added later: they are about to
// be deleted. Known ones are left alone; Result.Banned names the others.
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
		// It was taken for one that nobody needs before it was agreed on: it has to be stored again, under another name.
		return Result{Err: fmt.Errorf("object was deleted as one that nobody needs: %w: %s", rpc.ErrMissing, x.ID)}
	case x.Newest > g.numbers:
		return refuse(rpc.ErrBadRequest, "object %s holds point %d of group %s, which has %d", x.ID, x.Newest, x.Group, g.numbers)
	case o.last == MaxObjectNumber:
		return refuse(rpc.ErrFull, "all %d numbers of objects were given", MaxObjectNumber)
	}
	o.bucket = m.Bucket
	o.last++
	x.Number = o.last
	if !o.known.add(x) {
		return refuse(rpc.ErrBadRequest, "object %s gets number %d, which others are above", x.ID, x.Number)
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

// Bucket returns the identity of the bucket that has the cluster's store packs; zero while none was stored.
func (o *Objects) Bucket() ident.UUID { return o.bucket }

// All lists the store packs in the bucket by number.
func (o *Objects) All() []Object {
	return o.known.list(func(*objectRow) bool { return true })
}

// Of lists the store packs in the bucket that have content of a group, by number.
func (o *Objects) Of(g ident.GroupID) []Object {
	no, ok := o.known.groupNo[g]
	if !ok {
		return nil
	}
	return o.known.list(func(r *objectRow) bool { return r.group == no })
}

// Numbered returns a store pack in the bucket.
func (o *Objects) Numbered(number uint32) (Object, bool) {
	r := o.known.numbered(number)
	if r == nil {
		return Object{}, false
	}
	return o.known.object(r), true
}

// Knows reports whether a store pack of the name was agreed on and is not dropped.
func (o *Objects) Knows(id pack.ID) bool { return o.known.named(id) != nil }
