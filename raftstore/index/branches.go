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

// markBase adds a keyBase record to the batch if p has brought back a volume of its base under a new
// number. Only the base's record tells a rebuild the old number. base may be nil.
func markBase(b writeBatch, p, base *Point) error {
	renumbered := func(old Volume) bool { return p.Find(old.ID) != nil && !p.has(&old) }
	if base == nil || !p.isBranch() || !slices.ContainsFunc(base.Volumes, renumbered) {
		return nil
	}
	return b.Set(branchBaseKey(base), nil, nil)
}

// markStoredBase is markBase for a point whose base is in the index.
func (t *Points) markStoredBase(b writeBatch, p *Point) error {
	if !p.isBranch() {
		return nil
	}
	base, err := t.anyPoint(p.Group, p.Base)
	if err != nil && !errors.Is(err, ErrNoPoint) {
		return err
	}
	return markBase(b, p, base)
}

// RebuildNeeds reports whether a rebuild of the later points needs the record of a deleted point: to
// know where the history has branched, or which number a volume had before it came back.
func (t *Points) RebuildNeeds(deleted *Point) (bool, error) {
	if !deleted.isBranch() {
		if _, err := t.kv.get(branchBaseKey(deleted)); errors.Is(err, pebble.ErrNotFound) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}

	newest, err := t.Newest(deleted.Group)
	if errors.Is(err, ErrNoPoint) {
		return false, nil
	}
	return err == nil && newest.Number > deleted.Number, err
}
