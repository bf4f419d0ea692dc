package index

import (
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/ident"
)

// isBranch reports whether p was not built on the point with the preceding number.
func (p *Point) isBranch() bool { return p.Base+1 != p.Number }

// keptKinds are the types of keys whose point records stay after the points are deleted.
var keptKinds = []byte{keyBase, keyBranch}

func keptKey(kind byte, g ident.GroupID, number uint64) []byte {
	key := pointKey(g, number)
	key[0] = kind
	return key
}

func keep(b writeBatch, kind byte, p *Point) error {
	return b.Set(keptKey(kind, p.Group, p.Number), EncodePoint(p), nil)
}

// keepBranch keeps the record of p if it is a branch, so that the node can write the record again
// after p is deleted. base is the record of p's base, or nil.
func keepBranch(b writeBatch, p, base *Point) error {
	if !p.isBranch() {
		return nil
	}
	if err := keep(b, keyBranch, p); err != nil {
		return err
	}

	// If p has brought back a volume under a new number, only the base tells a rebuild the old one.
	renumbered := func(old Volume) bool { return p.Find(old.ID) != nil && !p.has(&old) }
	if base == nil || !slices.ContainsFunc(base.Volumes, renumbered) {
		return nil
	}
	return keep(b, keyBase, base)
}

// keepStoredBranch is keepBranch for a point whose base is in the index.
func (t *Points) keepStoredBranch(b writeBatch, p *Point) error {
	if !p.isBranch() {
		return nil
	}
	base, err := t.anyPoint(p.Group, p.Base)
	if err != nil && !errors.Is(err, ErrNoPoint) {
		return err
	}
	return keepBranch(b, p, base)
}

// keepBranches keeps the records that the group's intact points depend on. Points above the newest
// intact one are stored again, possibly on other bases.
func (r *rebuild) keepBranches(g ident.GroupID) error {
	var newest uint64
	for number := range r.good[g] {
		newest = max(newest, number)
	}

	for number, p := range r.records[g] {
		if number > newest {
			continue
		}
		if err := keepBranch(r.batch, p, r.records[g][p.Base]); err != nil {
			return err
		}
	}
	return nil
}

// removeKept removes the kept records that no point needs once the group's newest point p is
// deleted. Their numbers can then be stored again, with other records. before is the point below p,
// or nil.
func (e *entryRemover) removeKept(p, before *Point) error {
	var first uint64
	if before != nil {
		first = before.Number + 1
	}

	for _, kind := range keptKinds {
		from, to := keptKey(kind, p.Group, first), keptKey(kind, p.Group, p.Number+1)
		if err := e.d.Points.kv.scanRange(from, to, func(key, _ []byte) error { return e.remove(key) }); err != nil {
			return err
		}
	}
	return nil
}

// Kept calls f for each record that keepBranch has kept, until f fails.
func (t *Points) Kept(f func(*Point) error) error {
	for _, kind := range keptKinds {
		if err := t.scanKept(kind, f); err != nil {
			return err
		}
	}
	return nil
}

// KeptBases is like Kept, but only for the records of bases.
func (t *Points) KeptBases(f func(base *Point) error) error { return t.scanKept(keyBase, f) }

func (t *Points) scanKept(kind byte, f func(*Point) error) error {
	return t.kv.scan([]byte{kind}, func(_, value []byte) error {
		p, err := DecodePoint(value)
		if err != nil {
			return err
		}
		return f(p)
	})
}

// ForRebuild returns the record of a deleted point that a rebuild of the later points needs, or
// ErrNoPoint. A rebuild must know where the history has branched, and which number a volume had
// before it came back. A point that was stored twice has two records. If one of them is kept as a
// base, ForRebuild returns that one.
func (t *Points) ForRebuild(deleted *Point) (*Point, error) {
	needed := deleted
	kept, err := t.kv.get(keptKey(keyBase, deleted.Group, deleted.Number))
	switch {
	case err == nil:
		needed, err = DecodePoint(kept)
	case errors.Is(err, pebble.ErrNotFound) && deleted.isBranch():
		err = nil
	case errors.Is(err, pebble.ErrNotFound):
		err = ErrNoPoint
	}
	if err != nil {
		return nil, err
	}

	newest, err := t.Newest(deleted.Group)
	if err == nil && newest.Number <= deleted.Number {
		err = ErrNoPoint
	}
	return needed, err
}
