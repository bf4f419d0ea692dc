package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/ident"
)

// Points looks up point records, which PointWriter adds and Forget removes. It guards a cache of
// each group's point numbers, and depends only on the database.
type Points struct {
	kv *kv

	mu      sync.Mutex
	records map[ident.GroupID]*records
}

// Lookup returns the record of a point, or ErrNoPoint if the point is not stored or is being
// forgotten.
func (t *Points) Lookup(p ident.Point) (*Point, error) {
	v, err := t.kv.get(identityKey(p))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, fmt.Errorf("%w: %v", ErrNoPoint, p)
	}
	if err != nil {
		return nil, fmt.Errorf("snapshot index: %w", err)
	}
	if len(v) != 8 {
		return nil, fmt.Errorf("%w: identity record of %d bytes", ErrDamaged, len(v))
	}
	return t.Point(p.Group, binary.BigEndian.Uint64(v))
}

// Point is like Lookup, but identifies the point by group and number.
func (t *Points) Point(g ident.GroupID, number uint64) (*Point, error) {
	p, err := t.anyPoint(g, number)
	if err == nil && p.Forgetting {
		return nil, fmt.Errorf("%w: number %d of group %s is being deleted", ErrNoPoint, number, g)
	}
	return p, err
}

// anyPoint is like Point, but also returns a point that is being forgotten.
func (t *Points) anyPoint(g ident.GroupID, number uint64) (*Point, error) {
	v, err := t.kv.get(pointKey(g, number))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, fmt.Errorf("%w: number %d of group %s", ErrNoPoint, number, g)
	}
	if err != nil {
		return nil, fmt.Errorf("snapshot index: %w", err)
	}
	return DecodePoint(v)
}

// Newest returns the group's point with the highest number, or ErrNoPoint if there is none.
func (t *Points) Newest(g ident.GroupID) (*Point, error) {
	it, err := t.kv.db.NewIter(pointKey(g, 0), after(pointKey(g, 0)[:17]))
	if err != nil {
		return nil, fmt.Errorf("snapshot index: %w", err)
	}
	defer it.Close()

	if !it.Last() {
		if err := it.Error(); err != nil {
			return nil, fmt.Errorf("snapshot index: %w", err)
		}
		return nil, fmt.Errorf("%w: group %s has none", ErrNoPoint, g)
	}

	v, err := it.ValueAndErr()
	if err != nil {
		return nil, fmt.Errorf("snapshot index: %w", err)
	}
	return DecodePoint(v)
}

// Before returns the group's newest kept point below number, or ErrNoPoint if there is none.
func (t *Points) Before(g ident.GroupID, number uint64) (*Point, error) {
	for below := number; ; {
		var err error
		if below, err = t.below(g, below); err != nil {
			return nil, err
		}
		if below == 0 {
			return nil, fmt.Errorf("%w: group %s has none before number %d", ErrNoPoint, g, number)
		}
		if p, err := t.Point(g, below); !errors.Is(err, ErrNoPoint) {
			return p, err
		}
	}
}

// Seeing returns the oldest point that can see the entries which a volume has got at the point with
// the given number, or ErrNoPoint. The result may be a point that is being forgotten.
func (t *Points) Seeing(g ident.GroupID, volume uint32, number uint64) (*Point, error) {
	for number--; ; {
		var err error
		if number, err = t.above(g, number); err != nil {
			return nil, err
		}
		if number == 0 {
			return nil, fmt.Errorf("%w: group %s has no later one with volume number %d", ErrNoPoint, g, volume)
		}

		p, err := t.anyPoint(g, number)
		if errors.Is(err, ErrNoPoint) {
			continue
		}
		if err != nil || slices.ContainsFunc(p.Volumes, func(v Volume) bool { return v.Number == volume }) {
			return p, err
		}
	}
}

// laterUse returns the number of the oldest point after number that has the volume number, or 0.
func (t *Points) laterUse(g ident.GroupID, volume uint32, number uint64) (uint64, error) {
	p, err := t.Seeing(g, volume, number+1)
	if errors.Is(err, ErrNoPoint) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return p.Number, nil
}

// earlierUse returns the number of the newest point in [first, number) that has v, or 0.
func (t *Points) earlierUse(g ident.GroupID, v *Volume, number, first uint64) (_ uint64, err error) {
	for {
		if number, err = t.below(g, number); err != nil || number == 0 || number < first {
			return 0, err
		}
		if p, err := t.anyPoint(g, number); err != nil || p.has(v) {
			return number, err
		}
	}
}

// Numbers calls f with the number of every point of the group, ascending, those being forgotten
// included.
func (t *Points) Numbers(g ident.GroupID, f func(number uint64, forgetting bool) error) error {
	all, err := t.readRecords(g)
	for i := 0; i < len(all) && err == nil; i++ {
		err = f(all[i].number, all[i].forgetting)
	}
	return err
}

// Groups returns all groups that have a point or an unfinished one.
func (t *Points) Groups() ([]ident.GroupID, error) {
	seen := map[ident.GroupID]bool{}
	for _, kind := range []byte{keyPoint, keyIntake} {
		if err := t.groupsOf(kind, seen); err != nil {
			return nil, err
		}
	}
	groups := make([]ident.GroupID, 0, len(seen))
	for g := range seen {
		groups = append(groups, g)
	}
	return groups, nil
}

// groupsOf finds the groups that have a key of the kind, one seek for each.
func (t *Points) groupsOf(kind byte, seen map[ident.GroupID]bool) error {
	it, err := t.kv.db.NewIter([]byte{kind}, []byte{kind + 1})
	if err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}

	for ok := it.First(); ok; {
		k := it.Key()
		if len(k) < 17 {
			return errors.Join(fmt.Errorf("%w: key %x", ErrDamaged, k), it.Close())
		}
		var g ident.GroupID
		copy(g.UUID[:], k[1:])
		seen[g] = true
		next := after(k[:17])
		ok = next != nil && it.SeekGE(next)
	}

	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

// beginForget marks the point as being forgotten, which hides it from lookups.
func (t *Points) beginForget(p *Point) error {
	p.Forgetting = true
	b := t.kv.db.NewBatch()
	err := b.Set(pointKey(p.Group, p.Number), EncodePoint(p), nil)
	if err == nil {
		err = b.Delete(identityKey(p.Point), nil)
	}
	if err == nil {
		err = b.Commit(pebble.NoSync)
	}
	err = errors.Join(err, b.Close())
	if err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

// neighbours returns the points before and after point number, or nil where there is none.
// Half-forgotten points left by a crash are included: the entries visible at them are removed when
// their own Forget completes.
func (t *Points) neighbours(g ident.GroupID, number uint64) (before, next *Point, err error) {
	below, err := t.below(g, number)
	if err == nil && below != 0 {
		before, err = t.anyPoint(g, below)
	}
	if err != nil {
		return nil, nil, err
	}

	above, err := t.above(g, number)
	if err == nil && above != 0 {
		next, err = t.anyPoint(g, above)
	}
	return before, next, err
}

// isNewest reports whether no point after the one with the number is kept.
func (t *Points) isNewest(g ident.GroupID, number uint64) (bool, error) {
	for {
		above, err := t.above(g, number)
		if err != nil || above == 0 {
			return err == nil, err
		}
		if p, err := t.anyPoint(g, above); err != nil || !p.Forgetting {
			return false, err
		}
		number = above
	}
}
