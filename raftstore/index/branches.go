package index

import (
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// isBranch reports whether p was not built on the point with the preceding number.
func (p *Point) isBranch() bool { return p.Base+1 != p.Number }

func branchBaseKey(p *Point) []byte {
	key := pointKey(p.Group, p.Number)
	key[0] = keyBase
	return key
}

// keepBase copies the record of p's base to a keyBase key if p has brought back one of its volumes
// under a new number. Only that record tells a rebuild the old number. base may be nil.
func keepBase(b writeBatch, p, base *Point) error {
	renumbered := func(old Volume) bool { return p.Find(old.ID) != nil && !p.has(&old) }
	if base == nil || !p.isBranch() || !slices.ContainsFunc(base.Volumes, renumbered) {
		return nil
	}
	return b.Set(branchBaseKey(base), EncodePoint(base), nil)
}

// keepStoredBase is keepBase for a point whose base is in the index.
func (t *Points) keepStoredBase(b writeBatch, p *Point) error {
	if !p.isBranch() {
		return nil
	}
	base, err := t.anyPoint(p.Group, p.Base)
	if err != nil && !errors.Is(err, ErrNoPoint) {
		return err
	}
	return keepBase(b, p, base)
}

// KeptBases calls f for each record that keepBase has kept.
func (t *Points) KeptBases(f func(base *Point)) error {
	return t.kv.scan([]byte{keyBase}, func(_, value []byte) error {
		base, err := DecodePoint(value)
		if err == nil {
			f(base)
		}
		return err
	})
}

// ForRebuild returns the record of a deleted point that a rebuild of the later points needs, or
// ErrNoPoint. A rebuild must know where the history has branched, and which number a volume had
// before it came back. A point that was stored twice has two records, of which a kept one counts.
func (t *Points) ForRebuild(deleted *Point) (*Point, error) {
	needed := deleted
	kept, err := t.kv.get(branchBaseKey(deleted))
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
