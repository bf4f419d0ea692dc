package meta

import (
	"slices"

	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
)

// WirePacks tracks which wire packs are referenced and which were recently deleted.
type WirePacks struct {
	refs      map[pack.ID]uint32 // reference counts from unreleased points; no entry is 0
	deletions deletions          // acknowledgements that predate a pack's deletion are not trusted
}

func (w *WirePacks) reference(packs []pack.Ref) {
	for _, ref := range packs {
		w.refs[ref.ID]++
	}
}

func (w *WirePacks) unreference(p point, r *Result) {
	packs, err := chain.Packs([]byte(p.commit))
	if err != nil {
		return // unreachable, since apply and Restore validate the commit; keeping the packs is safe
	}
	for _, ref := range packs {
		if w.refs[ref.ID]--; w.refs[ref.ID] == 0 {
			delete(w.refs, ref.ID)
			r.Freed = append(r.Freed, ref.ID)
		}
	}
}

// Referenced reports whether a point that is not released needs the pack.
func (w *WirePacks) Referenced(id pack.ID) bool { return w.refs[id] > 0 }

// AckFloor returns the log index up to which a node must have executed deletions for its
// acknowledgement of a pack to count.
func (w *WirePacks) AckFloor(id pack.ID) uint64 {
	if at, ok := w.deletions.at[id]; ok {
		return at
	}
	return w.deletions.floor
}

// Freed returns the log index of the last command that deleted packs.
func (w *WirePacks) Freed() uint64 {
	if n := len(w.deletions.list); n > 0 {
		return w.deletions.list[n-1].index
	}
	return w.deletions.floor
}

func (m *DropPacks) apply(s *State, _ uint64) Result {
	var free []pack.ID
	for _, id := range m.Packs {
		if s.Packs.refs[id] == 0 {
			free = append(free, id)
		}
	}
	return Result{Freed: free}
}

// deletionsMax is the number of deleted packs that are remembered individually.
const deletionsMax = 1 << 12

// deletions records the log index at which each of the last deletionsMax packs was deleted. This is
// needed because a node may acknowledge a pack and only afterwards execute a deletion that was
// meant for an earlier copy of it.
//
// Invariant: at[id] is the log index of the last item in list with that id. The indexes in list
// never decrease.
type deletions struct {
	list  []deletion
	at    map[pack.ID]uint64
	floor uint64 // index of the last deletion that is not in list
}

type deletion struct {
	id    pack.ID
	index uint64
}

func (d *deletions) note(index uint64, ids []pack.ID) {
	for _, id := range ids {
		d.list = append(d.list, deletion{id, index})
		d.at[id] = index
	}

	for len(d.list) > deletionsMax {
		old := d.list[0]
		d.list = d.list[1:]
		d.floor = old.index
		if d.at[old.id] == old.index {
			delete(d.at, old.id)
		}
	}
}

func (d *deletions) clone() deletions {
	return deletions{list: slices.Clone(d.list), at: cloneMap(d.at), floor: d.floor}
}

func (d *deletions) code(c *coder) {
	c.uvarint(&d.floor)
	list(c, &d.list, deletionsMax, len(pack.ID{})+1, func(x *deletion) {
		c.fixed(x.id[:])
		c.uvarint(&x.index)
	})
	if c.reading {
		for _, x := range d.list {
			d.at[x.id] = x.index
		}
	}
}
