package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
)

// records caches the numbers of a group's point records in ascending order, including points being
// forgotten. Asking the database for the preceding record would scan the tombstones of all points
// forgotten since the last compaction.
type records struct {
	mu      sync.Mutex
	known   bool
	numbers []uint64
}

// record is the information that Numbers reports about a point.
type record struct {
	number     uint64
	forgetting bool
}

func (t *Points) recordsOf(g ident.GroupID) *records {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.records[g]
	if r == nil {
		r = &records{}
		t.records[g] = r
	}
	return r
}

// readRecords reads a group's records from the database, and caches their numbers for below and
// above.
func (t *Points) readRecords(g ident.GroupID) ([]record, error) {
	r := t.recordsOf(g)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.readLocked(t.kv, g)
}

func (r *records) readLocked(d *kv, g ident.GroupID) ([]record, error) {
	it, err := d.db.NewIter(nil, nil) // one iterator for both key types gives a consistent view
	if err != nil {
		return nil, fmt.Errorf("snapshot index: %w", err)
	}

	all, err := listRecords(it, g)
	if err = errors.Join(err, it.Close()); err != nil {
		return nil, fmt.Errorf("snapshot index: points of group %s: %w", g, err)
	}

	r.known, r.numbers = true, make([]uint64, len(all))
	for i := range all {
		r.numbers[i] = all[i].number
	}

	return all, nil
}

// listRecords lists a group's points by their identity keys, because a point record includes all
// volumes and can be a hundred times larger. A point loses its identity key when Forget starts, so
// records are read only in the gaps between the numbers found that way.
func listRecords(it iterator, g ident.GroupID) (all []record, err error) {
	numbers, err := identityNumbers(it, g)
	if err != nil {
		return nil, err
	}

	from := uint64(0)
	for _, n := range numbers {
		if from < n {
			if all, err = appendRecords(all, it, pointKey(g, from), pointKey(g, n)); err != nil {
				return nil, err
			}
		}
		all, from = append(all, record{number: n}), n+1
	}

	return appendRecords(all, it, pointKey(g, from), after(pointKey(g, 0)[:17]))
}

// identityNumbers returns the point numbers in a group's identity keys, in ascending order.
func identityNumbers(it iterator, g ident.GroupID) (numbers []uint64, err error) {
	prefix := identityKey(ident.Point{Group: g})[:17]
	it.SetBounds(prefix, after(prefix))

	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			return nil, err
		}
		if len(v) != 8 {
			return nil, fmt.Errorf("%w: identity record of %d bytes", ErrDamaged, len(v))
		}
		numbers = append(numbers, binary.BigEndian.Uint64(v))
	}

	slices.Sort(numbers)
	return slices.Compact(numbers), it.Error()
}

// appendRecords appends the records whose keys are in [from, to).
func appendRecords(all []record, it iterator, from, to []byte) ([]record, error) {
	it.SetBounds(from, to)

	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			return nil, err
		}
		if len(it.Key()) != 25 || len(v) < 2 {
			return nil, fmt.Errorf("%w: point record %x of %d bytes", ErrDamaged, it.Key(), len(v))
		}
		all = append(all, record{binary.BigEndian.Uint64(it.Key()[17:]), v[1] != 0})
	}

	return all, it.Error()
}

// search calls f with the numbers of the group's records, the index at which number is or would be,
// and whether it is present.
func (t *Points) search(g ident.GroupID, number uint64, f func(numbers []uint64, i int, there bool)) error {
	r := t.recordsOf(g)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.known {
		if _, err := r.readLocked(t.kv, g); err != nil {
			return err
		}
	}
	i, there := slices.BinarySearch(r.numbers, number)
	f(r.numbers, i, there)
	return nil
}

// below returns the group's highest record number below number, or 0 if there is none.
func (t *Points) below(g ident.GroupID, number uint64) (below uint64, err error) {
	err = t.search(g, number, func(numbers []uint64, i int, _ bool) {
		if i > 0 {
			below = numbers[i-1]
		}
	})
	return below, err
}

// above returns the group's lowest record number above number, or 0 if there is none.
func (t *Points) above(g ident.GroupID, number uint64) (above uint64, err error) {
	err = t.search(g, number, func(numbers []uint64, i int, there bool) {
		if there {
			i++
		}
		if i < len(numbers) {
			above = numbers[i]
		}
	})
	return above, err
}

// recorded updates the cache after a record's addition (there is true) or removal has been
// committed.
func (t *Points) recorded(g ident.GroupID, number uint64, there bool) {
	r := t.recordsOf(g)
	r.mu.Lock()
	defer r.mu.Unlock()
	i, found := slices.BinarySearch(r.numbers, number)
	switch {
	case !r.known || found == there: // the cache is not loaded yet, or is already correct
	case there:
		r.numbers = slices.Insert(r.numbers, i, number)
	default:
		r.numbers = slices.Delete(r.numbers, i, i+1)
	}
}
