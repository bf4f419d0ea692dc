package intercept

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/firstsync"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// A shadow's entries list the changed blocks, so they are always kept. The content of the blocks is
// kept only while the disk has space for it. An entry whose content is a hole in the shadow's file
// was given up.

// ErrGivenUp is wrapped by the *target.MediumError of a view for a block of which a shadow has kept
// no content. The provider has that content unless the epoch must send it. In that case, the caller
// must call Group.Abandon.
var ErrGivenUp = errors.New("the gateway has not kept the block's earlier content")

// purpose says what the content of a block in a shadow is needed for. Content is given up in this
// order.
type purpose uint8

const (
	forNothing  purpose = iota // the first sync has not sent the block, so it reads as zeroes
	forDeltas                  // it only makes packs smaller
	forEpoch                   // the epoch in flight must send it, but a later epoch could replace that one
	forSnapshot                // a named point or a round must send it; it is never given up
)

// spaceLimits are the amounts of free disk space, in bytes, at which shadows give up content.
type spaceLimits struct {
	save    int64 // below this, no more content is saved for deltas
	release int64 // below this, the content that was saved for deltas is freed
	last    int64 // below this, only the content for snapshots is kept
}

func newSpaceLimits(opt Options) spaceLimits {
	last := cmp.Or(opt.lastBytes, opt.LeaveBytes+opt.SegmentBytes) // a log must be able to add a segment
	return spaceLimits{save: last + opt.SpareBytes, release: last + opt.SpareBytes/2, last: last}
}

// shadowUse determines the purposes of the blocks of one volume in one shadow.
type shadowUse struct {
	unsent purpose        // of the content that the provider lacks
	hidden *firstsync.Map // the ranges that read as zeroes at the shadow's point

	// These fields describe the last committed point. They are set only if unsent is above
	// forDeltas.
	blocks  int64          // the size of the volume
	lacking *firstsync.Map // the ranges that the first sync had not sent
	changed []*base        // the shadows that list the blocks written between that point and this shadow's
}

// holdCommitted returns the end of the last commit, and keeps the shadows from there on until
// stacks.saved is called. Only the destager calls it.
func (sh *shadows) holdCommitted() ident.Seq {
	sh.stacks.Lock()
	defer sh.stacks.Unlock()
	committed := sh.ledger.committedEnd()
	if from := max(committed, 1); sh.stacks.saving == 0 || from < sh.stacks.saving {
		sh.stacks.saving = from
	}
	return committed
}

// useOf returns the use of a volume in s. It is valid while the last commit ends at committed, or
// while holdCommitted keeps the shadows from there on.
func (sh *shadows) useOf(s *shadow, number uint32, committed ident.Seq) *shadowUse {
	unsent, offered := sh.awaited(s, number, committed)
	if unsent == forDeltas {
		hidden, _ := sh.firstSyncs.unsentAt(number, s.end)
		return &shadowUse{unsent: unsent, hidden: hidden}
	}

	u := &shadowUse{unsent: unsent, hidden: offered}
	lacking, known := sh.firstSyncs.unsentAt(number, committed)
	if !known || sh.ledger.committedEnd() != committed { // a commit removes the earlier map
		return u
	}

	u.lacking = lacking

	for _, earlier := range *sh.chain.Load() {
		if earlier.end == committed {
			u.blocks = alignUp(earlier.table.size(number)) / leaf.BlockSize
		}
		if f := earlier.file(number); f != nil && committed <= earlier.end && earlier.end < s.end {
			u.changed = append(u.changed, f)
		}
	}

	return u
}

// awaited returns the purpose of the content in s that the provider lacks. If an epoch in flight
// ends at s, hidden has the ranges of a volume that its first sync leaves for later.
func (sh *shadows) awaited(s *shadow, number uint32, committed ident.Seq) (_ purpose, hidden *firstsync.Map) {
	sh.stacks.Lock()
	defer sh.stacks.Unlock()

	served := func(end ident.Seq) bool { return committed < end && end <= s.end }
	named := slices.ContainsFunc(*sh.chain.Load(), func(at *shadow) bool {
		return at.name != "" && at.end > sh.stacks.skipped && served(at.end)
	})
	if named || (sh.stacks.rounds.on && served(s.end)) {
		return forSnapshot, nil
	}

	unsent := forDeltas
	for p := range sh.stacks.views {
		if served(p.end) {
			unsent = forEpoch
		}
		if piece := p.pieces[number]; piece != nil && p.end == s.end {
			hidden = piece.next
		}
	}

	return unsent, hidden
}

// classify fills dst with the purposes of at most stepBlocks blocks, starting at block first.
func (u *shadowUse) classify(dst []purpose, first int64) error {
	for i := range dst {
		dst[i] = forDeltas
		if first+int64(i) >= u.blocks {
			dst[i] = u.unsent
		}
	}

	end := first + int64(len(dst))
	for _, f := range u.changed {
		err := f.leaves.Scan(first, end, func(block int64, _ leaf.Entry) bool {
			dst[block-first] = u.unsent
			return true
		})
		if err != nil {
			return err
		}
	}

	mark := func(m *firstsync.Map, p purpose) {
		m.Within(first*leaf.BlockSize, end*leaf.BlockSize, func(from, to int64) bool {
			for block := from / leaf.BlockSize; block < alignUp(to)/leaf.BlockSize; block++ {
				dst[block-first] = p
			}
			return true
		})
	}

	mark(u.lacking, u.unsent)
	mark(u.hidden, forNothing)
	return nil
}

// heldContent spares the destager from searching the shadows for content that it has freed already.
type heldContent struct {
	needs  contentNeeds // lowest is valid only as long as they stay the same
	lowest purpose      // no content in the shadows has a lower one
}

// contentNeeds is the state whose changes lower the purposes of the content that the shadows hold.
type contentNeeds struct {
	committed ident.Seq
	skipped   ident.Seq // the snapshots up to this end have been dropped
	rounds    bool
}

func (sh *shadows) needs(committed ident.Seq) contentNeeds {
	sh.stacks.Lock()
	defer sh.stacks.Unlock()
	return contentNeeds{committed: committed, skipped: sh.stacks.skipped, rounds: sh.stacks.rounds.on}
}

// releaseIfShort frees the content of the shadows for which the disk has no space. It returns the
// lowest purpose for which more content may be saved. committed is the result of holdCommitted.
func (d *baseWriter) releaseIfShort(committed ident.Seq) (purpose, error) {
	if free, known := d.dir.freeOnBoth(); !known || free >= d.limits.save { // not worth waiting for files that are being freed
		return forDeltas, nil
	}
	if _, short := d.dir.eitherLacksSpace(d.limits.release); !short {
		return forEpoch, nil
	}
	if err := d.releaseBelow(forEpoch, committed); err != nil {
		return 0, err
	}
	if _, short := d.dir.eitherLacksSpace(d.limits.last); !short {
		return forEpoch, nil
	}
	return forSnapshot, d.releaseBelow(forSnapshot, committed)
}

// releaseBelow frees the content in all shadows whose purpose is lower than keep. That need not be
// durable, because a block is valid with and without its content.
func (d *baseWriter) releaseBelow(keep purpose, committed ident.Seq) error {
	needs := d.shadows.needs(committed)
	if d.held.needs == needs && d.held.lowest >= keep {
		return nil
	}

	var freed int64
	for _, s := range *d.shadows.chain.Load() {
		for _, v := range s.table.volumes {
			f := s.file(v.Number)
			if f == nil || s.end < committed {
				continue
			}
			n, err := d.shadows.useOf(s, v.Number, committed).release(f, keep)
			if err != nil {
				return fmt.Errorf("volume %q: freeing the space of shadow %d: %w", v.Name, s.id, err)
			}
			freed += n
		}
	}

	d.held = heldContent{needs: needs, lowest: keep}
	if freed > 0 {
		d.logger.Info("the disk is short of space, so the earlier content of overwritten blocks was freed; more bytes will be sent", "bytes", freed)
	}
	return nil
}

// release punches the blocks of f whose purpose is lower than keep, and returns their size in
// bytes.
func (u *shadowUse) release(f *base, keep purpose) (freed int64, err error) {
	size, err := f.file.Size()
	if err != nil {
		return 0, err
	}

	var step [stepBlocks]purpose
	for at := int64(0); ; {
		data, hole, err := nextData(f.file, at, size)
		if err != nil || data == size {
			return freed, err
		}

		first := data / leaf.BlockSize
		purposes := step[:min(alignUp(hole)/leaf.BlockSize-first, stepBlocks)]
		if err := u.classify(purposes, first); err != nil {
			return freed, err
		}

		for i := 0; i < len(purposes); i++ {
			from := i
			for i < len(purposes) && purposes[i] < keep {
				i++
			}

			if from == i {
				continue
			}

			off := (first + int64(from)) * leaf.BlockSize
			n := min(int64(i-from)*leaf.BlockSize, size-off)
			if err := f.file.Punch(off, n); err != nil {
				return freed, err
			}

			freed += n
		}

		at = min((first+int64(len(purposes)))*leaf.BlockSize, size)
	}
}

// tendShadows removes the shadows of abandoned epochs, and frees content if the disk has become
// short of space for any reason. It reports whether shadows remain, in which case the destager must
// call it again even while the group is idle.
func (d *destager) tendShadows() bool {
	if len(*d.shadows.chain.Load()) == 0 {
		return false
	}

	committed := d.shadows.holdCommitted()
	_, err := d.writer.releaseIfShort(committed)
	if !errors.As(err, new(*syncError)) { // folding also frees space, but must not hide a failed sync
		foldErr := d.shadows.foldAbandoned(committed)
		err = errors.Join(err, foldErr)
	}
	d.stacks.saved()
	d.shadows.prune()

	if latchSync(d.log, err) != nil {
		d.logger.Warn("the space of a shadow was not freed; trying again", "err", err)
	}
	return true
}

// tableDivisor is the size of some content divided by that of its leaf table.
const tableDivisor = leaf.PageEntries

// OutageBytes returns how much more the files in the group's directory can grow for an adopted
// volume while nothing is committed: by the leaves that the first sync has yet to compute, and by
// those of two shadows. It is 0 for any other volume. It excludes the log, and the content of
// snapshots that are not sent yet.
func (v *Volume) OutageBytes() int64 {
	if v.Image() == "" {
		return 0
	}
	sync, _ := v.FirstSync()
	return (sync.Left + 2*v.Size()) / tableDivisor
}

// LacksContent implements LeafView. It reads only the allocation of the shadows' files and the
// entries of their holes.
func (v *view) LacksContent() bool {
	sh := v.pin.shadows
	sh.reading.RLock()
	defer sh.reading.RUnlock()
	return slices.ContainsFunc(*sh.chain.Load(), func(s *shadow) bool {
		if s.end < v.pin.end || v.size == 0 {
			return false
		}
		f := s.file(v.base.number)
		return f != nil && f.hasEntryInHole(alignUp(v.size))
	})
}

// hasEntryInHole reports whether a block below the offset end has the leaf of some data, but lies
// in a hole of the file. Errors are left for reads to report.
func (b *base) hasEntryInHole(end int64) bool {
	for at := int64(0); at < end; {
		data, hole, err := nextData(b.file, at, end)
		if err != nil {
			return false
		}
		last := data / leaf.BlockSize
		block, err := b.leaves.Find(alignUp(at)/leaf.BlockSize, last, func(e leaf.Entry) bool { return written(e) && !e.Bad() })
		if err == nil && block < last {
			return true
		}
		at = hole
	}

	return false
}
