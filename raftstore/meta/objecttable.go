package meta

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// objectTable stores objects compactly, since there may be millions. It consists of rows sorted by
// number and a hash table by ID. A removed row is only marked dead. The table is rebuilt when more
// than half of its rows are dead.
type objectTable struct {
	chunks [][]objectRow // every chunk but the last has objectChunk rows
	count  int           // number of rows, including dead ones
	dead   int           // number of dead rows
	bytes  int64         // total size of the objects

	// byID is an open-addressed hash table. Each slot holds a row's position plus 1, or 0 if it is
	// empty. Its size is a power of two, and at least a quarter of the slots are empty.
	byID []uint32

	groups  []ident.GroupID // append-only; rows refer to a group by its position here
	groupNo map[ident.GroupID]uint32
}

// objectChunk is the number of rows allocated at once, so that growing the table never copies rows.
const objectChunk = 1 << 10

type objectRow struct {
	newest                         uint64
	number, group, size, catalogue uint32
	id                             pack.ID
	condemned, dead                bool
}

func (t *objectTable) row(i int) *objectRow { return &t.chunks[i/objectChunk][i%objectChunk] }

func (t *objectTable) object(r *objectRow) Object {
	return Object{
		Number:    r.number,
		Group:     t.groups[r.group],
		ID:        r.id,
		Size:      r.size,
		Catalogue: r.catalogue,
		Newest:    r.newest,
		Condemned: r.condemned,
	}
}

// len is the number of objects.
func (t *objectTable) len() int { return t.count - t.dead }

// add adds an object and reports whether it succeeded. The number must be higher than all others,
// and the ID must be new.
func (t *objectTable) add(x Object) bool {
	if t.count > 0 && t.row(t.count-1).number >= x.Number || t.named(x.ID) != nil {
		return false
	}
	if (t.count+1)*4 > len(t.byID)*3 {
		t.rebuild(t.len() + 1)
	}

	group, ok := t.groupNo[x.Group]
	if !ok {
		group = uint32(len(t.groups))
		if t.groupNo == nil {
			t.groupNo = make(map[ident.GroupID]uint32)
		}
		t.groups, t.groupNo[x.Group] = append(t.groups, x.Group), group
	}

	t.bytes += int64(x.Size)

	t.push(objectRow{
		number:    x.Number,
		group:     group,
		id:        x.ID,
		size:      x.Size,
		catalogue: x.Catalogue,
		newest:    x.Newest,
		condemned: x.Condemned,
	})

	return true
}

// push appends a row. byID must have a free slot for it.
func (t *objectTable) push(r objectRow) {
	if t.count%objectChunk == 0 {
		t.chunks = append(t.chunks, make([]objectRow, 0, objectChunk))
	}
	last := &t.chunks[len(t.chunks)-1]
	*last = append(*last, r)
	t.count++
	t.enter(t.count - 1)
}

// enter adds a row to byID.
func (t *objectTable) enter(row int) {
	i := t.start(t.row(row).id)
	for t.byID[i] != 0 {
		i = (i + 1) % len(t.byID)
	}
	t.byID[i] = uint32(row + 1)
}

// start returns the first slot to probe for id. Real IDs are digests, but the bits are mixed anyway
// for the synthetic IDs that tests use.
func (t *objectTable) start(id pack.ID) int {
	h := binary.LittleEndian.Uint64(id[1:]) ^ binary.LittleEndian.Uint64(id[len(id)-8:])*0x9e3779b97f4a7c15
	h *= 0x9e3779b97f4a7c15
	return int(h>>32) % len(t.byID)
}

// named returns the row of the object with the given ID, or nil.
func (t *objectTable) named(id pack.ID) *objectRow {
	if len(t.byID) == 0 {
		return nil
	}
	for i := t.start(id); t.byID[i] != 0; i = (i + 1) % len(t.byID) {
		if r := t.row(int(t.byID[i] - 1)); r.id == id && !r.dead {
			return r
		}
	}
	return nil
}

// numbered returns the row of the object with the given number, or nil.
func (t *objectTable) numbered(n uint32) *objectRow {
	i := sort.Search(t.count, func(i int) bool { return t.row(i).number >= n })
	if i == t.count || t.row(i).number != n || t.row(i).dead {
		return nil
	}
	return t.row(i)
}

// remove marks a row as dead, and rebuilds the table if too many rows are dead.
func (t *objectTable) remove(r *objectRow) {
	r.dead = true
	t.bytes -= int64(r.size)
	t.dead++
	if t.dead > objectChunk && t.dead > t.count/2 {
		t.rebuild(t.len())
	}
}

// rebuild drops dead rows and recreates byID with capacity for at least room objects.
func (t *objectTable) rebuild(room int) {
	size := 64
	for size*3 < room*4+room/2 { // add an eighth, so that the next rebuild is not soon
		size *= 2
	}

	t.byID = make([]uint32, size)
	if t.dead == 0 {
		for i := range t.count {
			t.enter(i)
		}
		return
	}

	old := t.chunks
	t.chunks, t.count, t.dead = nil, 0, 0

	for _, chunk := range old {
		for _, r := range chunk {
			if !r.dead {
				t.push(r)
			}
		}
	}
}

// list returns the objects for which keep is true, sorted by number.
func (t *objectTable) list(keep func(*objectRow) bool) []Object {
	var l []Object
	for _, chunk := range t.chunks {
		for i := range chunk {
			if r := &chunk[i]; !r.dead && keep(r) {
				l = append(l, t.object(r))
			}
		}
	}
	return l
}

// clone returns a copy that shares no mutable data with t.
func (t *objectTable) clone() objectTable {
	c := *t
	c.chunks = make([][]objectRow, len(t.chunks))
	for i, chunk := range t.chunks {
		c.chunks[i] = append(make([]objectRow, 0, objectChunk), chunk...)
	}
	c.byID = slices.Clone(t.byID)
	c.groups, c.groupNo = slices.Clone(t.groups), cloneMap(t.groupNo)
	return c
}
