package meta

import (
	"fmt"
	"slices"
	"sort"

	"github.com/klauspost/compress/s2"
)

// A commit lists every volume of its group, changed or not. So long commits are kept compressed, with an earlier one as the
// dictionary: a point then takes memory for what changed. This is a matter of memory alone; snapshots have whole commits.
const (
	compressFrom = 512 // bytes of a commit
	plainBytes   = 160 // at its beginning stay as they are: its time is among them
)

// dictionaries are those of a group. A copy is not changed by what happens to the original.
type dictionaries struct {
	list   []dictionary // by rising from; replaced, never changed in place
	spent  int          // bytes of what was compressed with the last one
	frozen bool         // points came out of order, which a damaged store can bring about: the list stays as it is
}

// dictionary serves the points from a number on, up to those of the next one.
type dictionary struct {
	from uint64
	*s2.Dict
}

// compress returns b as the point with the number keeps it. Numbers rise from call to call.
func (d *dictionaries) compress(number uint64, b []byte) []byte {
	if len(d.list) == 0 || d.spent > len(b) { // the differences have cost as much as a new beginning
		d.list = append(slices.Clip(d.list), dictionary{number, s2.MakeDictManual(b[:min(len(b), s2.MaxDictSize)], 0)})
		if last := len(d.list) - 2; last >= 0 {
			d.list[last].Dict = s2.NewDict(d.list[last].Bytes()) // without the tables that only compressing needs
		}
		d.spent = 0
	}
	out := d.list[len(d.list)-1].Encode(nil, b)
	d.spent += len(out)
	return out
}

// expand is the reverse of compress.
func (d *dictionaries) expand(number uint64, compressed string) []byte {
	b, err := d.list[d.of(number)].Decode(nil, []byte(compressed))
	if err != nil {
		panic(fmt.Sprintf("meta: point %d is damaged in memory: %v", number, err))
	}
	return b
}

// of returns the place in the list of the dictionary for a point, -1 if there is none.
func (d *dictionaries) of(number uint64) int {
	return sort.Search(len(d.list), func(i int) bool { return d.list[i].from > number }) - 1
}

// remove takes a point out of the group, and its dictionary if that serves no other.
func (ps *Points) remove(p stored) {
	ps.tree.Delete(p)
	list, i := ps.dictionaries.list, ps.dictionaries.of(p.number())
	if i < 0 || i == len(list)-1 || ps.dictionaries.frozen {
		return
	}
	if next, ok := ps.tree.GetAt(ps.from(list[i].from)); !ok || next.number() >= list[i+1].from {
		ps.dictionaries.list = slices.Concat(list[:i], list[i+1:])
	}
}
