package intercept

import (
	"slices"

	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/ident"
)

// A discard frees space only when it is destaged, which must wait for its commit and for the layers
// before it. On a full disk, those layers have no space in the base, and a provider on the same disk
// refuses the commit. After a large discard, the destager therefore makes three exceptions:
//
//   - It destages the discard before its commit, as in an overflow.
//   - The committed layer before it stores only the leaves of the blocks that it discards. The
//     provider has their content, and the overflow lists them in a shadow as given up.
//   - The remaining writes may use most of the reserve, because their part of the log is then freed.

// reserveKeptDivisor gives the part of the reserve that even those writes leave free.
const reserveKeptDivisor = 4

// relief is the exceptions that apply to the layer that is being destaged.
type relief struct {
	usesReserve bool
	next        *layer // has the discards whose blocks need no content; nil: none
}

// planRelief returns the relief for the oldest layer.
func (d *destager) planRelief(oldest *layer) relief {
	if !d.space.isFull() {
		return relief{}
	}
	if oldest.end == d.ledger.committedEnd() {
		if next := d.hurryDiscards(1); next != nil {
			return relief{usesReserve: true, next: next}
		}
	}

	data, discards := oldest.measure()
	mostlyDiscarded := discards && 2*data <= d.logBytes(oldest)
	return relief{usesReserve: mostlyDiscarded || oldest.first <= d.hurried}
}

// hurryDiscards merges the uncommitted layers from position i on, if they have a large discard, and
// has the result destaged before its commit. It returns that layer, or nil if the discard cannot be
// reached now. The rounds of a machine are left alone, because they wait for space by themselves.
func (d *destager) hurryDiscards(i int) *layer {
	hasDiscards := func(l *layer) bool {
		if !l.complete.Load() || l.end <= d.ledger.committedEnd() {
			return false
		}
		_, discards := l.measure()
		return discards
	}

	d.stacks.Lock()
	rounds := d.stacks.rounds.on
	d.stacks.Unlock()

	if rounds || !slices.ContainsFunc(d.stacks.current.Load().layers, hasDiscards) {
		return nil
	}

	d.merger.mergeFromIf(i, func([]*layer) bool { return true })
	layers := d.stacks.current.Load().layers
	if i >= len(layers) || !hasDiscards(layers[i]) {
		return nil
	}

	d.hurried = layers[i].end
	return layers[i]
}

// measure returns the bytes that a complete layer writes, and whether it has a large discard.
func (l *layer) measure() (data int64, discards bool) {
	for number := range uint32(len(*l.volumes.Load())) {
		for e := range l.sealed(number).All() {
			if !e.Zero() {
				data += int64(e.Len)
			}
			discards = discards || isLargeDiscard(e)
		}
	}
	return data, discards
}

func isLargeDiscard(e extent.Entry) bool { return e.Zero() && int64(e.Len) >= largeDiscard }

// syncEnd returns the record up to which the log must be durable before oldest is destaged. No
// crash may remove a discard that has made content unnecessary.
func (r relief) syncEnd(oldest *layer) ident.Seq {
	if r.next != nil {
		return r.next.end
	}
	return oldest.end
}

// omits reports whether the next layer discards all of [off, end) in b. An adopted image needs no
// space, and gets every write.
func (r relief) omits(b *base, off, end int64) bool {
	if r.next == nil || b.path != "" {
		return false
	}
	until, zero := r.next.sealed(b.number).ZeroUntil(off)
	return zero && until >= end
}
