package intercept

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// save durably lists the blocks that l will overwrite in a shadow of the point that ends at kept,
// and copies their content as far as shadowspace.go allows. It does nothing if kept is 0.
func (d *baseWriter) save(l *layer, kept ident.Seq) error {
	if kept == 0 {
		return nil
	}

	chain := *d.shadows.chain.Load()
	if len(chain) == 0 || chain[len(chain)-1].end < kept {
		if kept != l.first-1 {
			return fmt.Errorf("the state at %d is gone, the base is at %d", kept, l.first-1)
		}
		if err := d.shadows.add(&shadow{end: kept, table: l.before, files: make(map[uint32]*base)}, nil); err != nil {
			return err
		}
		chain = *d.shadows.chain.Load()
	}

	s, saved := chain[len(chain)-1], false
	for i := range s.table.volumes {
		info := &s.table.volumes[i]
		if l.sealed(info.Number).Len() == 0 {
			continue
		}
		if err := d.saveVolume(l, s, info); err != nil {
			return fmt.Errorf("volume %q: shadow %d: %w", info.Name, s.id, err)
		}
		saved = true
	}

	if !saved {
		return nil
	}
	return d.shadows.ledger.refresh() // the new entries count only once the checkpoint has the marks of their tables
}

const (
	saveBatch  = 8192 // most blocks to save between two syncs
	stepBlocks = destageStep / leaf.BlockSize

	// largeDiscard is the length in bytes from which a discard is taken for the trimming of free
	// space. New data seldom resembles the deleted files there, and copying them would make fstrim
	// use space instead of freeing it.
	largeDiscard = 1 << 20
)

// shadowCopy is the state of copying one volume's blocks to a shadow. The listed blocks have been
// written, but their leaves are not stored yet.
type shadowCopy struct {
	from, to   *base
	use        *shadowUse
	lastCommit ident.Seq // see shadows.holdCommitted
	committed  bool      // the provider has the point of the shadow
	blocks     []int64
	leaves     []leaf.Leaf

	step       int64                  // the step that the next fields describe; -1 before the first
	have, want [stepBlocks]leaf.Entry // leaf entries of the shadow and of the base
	purposes   [stepBlocks]purpose
	affordable purpose // the lowest purpose for which the disk has space
}

// saveVolume copies the blocks of one volume that l touches and that are not in s yet.
func (d *baseWriter) saveVolume(l *layer, s *shadow, info *checkpoint.Volume) error {
	to, err := s.create(d.dir, info)
	if err != nil {
		return err
	}

	lastCommit := d.shadows.holdCommitted()
	sv := &shadowCopy{
		from:       d.bases.get(info.Number),
		to:         to,
		use:        d.shadows.useOf(s, info.Number, lastCommit),
		lastCommit: lastCommit,
		committed:  s.end <= lastCommit,
		step:       -1,
	}

	next, sealed := int64(0), l.sealed(info.Number)
	d.ahead = newPrefetcher(sealed, func(off, end int64) {
		for _, e := range sealed.Append(nil, off, end) {
			sv.from.prefetch(e.Off, e.End())
		}
	})
	defer func() { d.ahead = nil }()

	for e := range sealed.All() {
		d.done += workOf(e)

		end := alignUp(min(e.End(), info.Size)) / leaf.BlockSize
		discarded := isLargeDiscard(e)
		for next = max(next, e.Off/leaf.BlockSize); next < end; {
			if e.Zero() { // zeroing does not change blocks that are already zero
				data, err := sv.from.dataFrom(next*leaf.BlockSize, end*leaf.BlockSize)
				if err != nil {
					return err
				}
				if data == end*leaf.BlockSize {
					break
				}
				next = data / leaf.BlockSize
			}

			n := min(end-next, stepBlocks-next%stepBlocks)
			if err := d.saveBlocks(sv, next, n, discarded); err != nil {
				return err
			}

			next += n
		}
	}

	if err := d.flushSaved(sv); err != nil {
		return err
	}
	return to.syncLeaves() // also covers entries that a crashed process stored
}

// saveBlocks saves those of n blocks in one step that are not in the shadow yet. discarded is true
// if they are part of a large discard.
func (d *baseWriter) saveBlocks(sv *shadowCopy, first, n int64, discarded bool) error {
	if step := first / stepBlocks; step != sv.step {
		if err := d.beginStep(sv, step); err != nil {
			return err
		}
	}

	at := first % stepBlocks
	have, want, purposes := sv.have[at:], sv.want[at:], sv.purposes[at:]
	for i := int64(0); i < n; {
		if have[i].Set() {
			i++
			continue
		}

		from := i
		for i < n && !have[i].Set() && purposes[i] == purposes[from] {
			i++
		}

		run := oldRun{first: first + from, want: want[from:i], purpose: purposes[from], discarded: discarded}
		if err := d.saveRun(sv, run); err != nil {
			return err
		}
	}

	if len(sv.blocks) >= saveBatch || d.pacer.syncDue() {
		return d.flushSaved(sv)
	}
	return nil
}

// beginStep loads the description of a step's blocks, and checks the free space.
func (d *baseWriter) beginStep(sv *shadowCopy, step int64) (err error) {
	first := step * stepBlocks
	if err := sv.to.leaves.Load(sv.have[:], first); err != nil {
		return err
	}
	if err := sv.from.leaves.Load(sv.want[:], first); err != nil {
		return err
	}
	if err := sv.use.classify(sv.purposes[:], first); err != nil {
		return err
	}
	sv.step = step
	d.progress(float64(d.done) / float64(d.work))
	sv.affordable, err = d.releaseIfShort(sv.lastCommit)
	return err
}

// oldRun is a run of blocks that are about to be overwritten for the first time since the shadow's
// point.
type oldRun struct {
	first     int64        // number of the first block
	want      []leaf.Entry // the blocks' entries in the base
	purpose   purpose
	discarded bool // they are part of a large discard
}

// saveRun saves as much of r as is needed and affordable.
func (d *baseWriter) saveRun(sv *shadowCopy, r oldRun) error {
	seldomUseful := r.purpose == forDeltas && r.discarded
	switch {
	case r.purpose == forNothing && sv.committed:
		// The first sync's map already lists the blocks as unsent, and they read as zeroes at this
		// point.
		return nil
	case r.purpose == forNothing:
		// An epoch that ends at this point again may carry other pieces, and must not take the
		// later content for theirs.
		for i := range r.want {
			sv.list(r.first+int64(i), leaf.Bad)
		}
		return nil
	case r.purpose < sv.affordable || seldomUseful:
		return d.saveLeaves(sv, r)
	}

	return d.saveContent(sv, r)
}

// saveLeaves lists the blocks of r without their content. It reads the base only if its leaves do
// not suffice, so that a discard of a large volume does not hold up the log.
func (d *baseWriter) saveLeaves(sv *shadowCopy, r oldRun) error {
	end := r.first + int64(len(r.want))
	damaged, _ := d.dir.damage.ranges(sv.from.number, r.first*leaf.BlockSize, end*leaf.BlockSize, 1)
	unhashed := slices.ContainsFunc(r.want, func(e leaf.Entry) bool { return !e.Known })
	if len(damaged) > 0 || unhashed { // the provider may have poison in place of a damaged block
		_, err := d.readOld(sv, r)
		return err
	}
	for i, e := range r.want {
		sv.list(r.first+int64(i), leafOrBad(e))
	}
	return nil
}

// saveContent lists the blocks of r, and writes them to the shadow. Its file is sparse, so blocks
// of zeroes are left out.
func (d *baseWriter) saveContent(sv *shadowCopy, r oldRun) error {
	p, err := d.readOld(sv, r)
	if err != nil {
		return err
	}

	for at := 0; at < len(p); at += leaf.BlockSize {
		from := at
		for at < len(p) && !leaf.IsZero(p[at:at+leaf.BlockSize]) {
			at += leaf.BlockSize
		}
		if from == at {
			continue
		}
		if err := d.writeOld(sv, p[from:at], r.first*leaf.BlockSize+int64(from)); err != nil {
			return err
		}
		d.held.lowest = min(d.held.lowest, r.purpose)
	}

	return nil
}

// writeOld writes p to the shadow at offset off.
func (d *baseWriter) writeOld(sv *shadowCopy, p []byte, off int64) error {
	if sv.affordable == forSnapshot { // otherwise this step has found more free space than the reserve
		if err := d.dir.checkSpace(); err != nil {
			return err
		}
	}
	if _, err := sv.to.file.WriteAt(p, off); err != nil {
		return fmt.Errorf("at %d: %w", off, err)
	}
	return d.pacer.wrote(sv.to, len(p))
}

// readOld reads the blocks of r from the base, lists them with their leaves, and returns the
// content for the shadow. The result is valid until the next call.
func (d *baseWriter) readOld(sv *shadowCopy, r oldRun) ([]byte, error) {
	p, off, began := d.buf[:len(r.want)*leaf.BlockSize], r.first*leaf.BlockSize, clock()
	var badSectors []int
	err := sv.from.content(p, off, r.want, nil)
	if unreadable(err) && d.mayLose(sv) {
		d.logger.Error("content that is about to be overwritten cannot be read", "volume", sv.from.id, "replicated", sv.committed, "err", err)
		badSectors, err = sv.from.readAround(p, off)
	}

	if err != nil {
		return nil, err
	}

	d.ahead.read(off, len(p), began)

	for i, want := range r.want {
		number, block := r.first+int64(i), p[i*leaf.BlockSize:][:leaf.BlockSize]
		l := sv.from.leafOf(number, block)
		if intact := want.Matches(l) || sv.from.matches(want, number, block); !intact || slices.Contains(badSectors, i) {
			if l, err = d.replaceOld(sv, block, number, want); err != nil {
				return nil, err
			}
		}
		sv.list(number, l)
	}

	return p, nil
}

// mayLose reports whether blocks that cannot be read may be saved as damaged, although the disk
// might only be offline for a moment.
func (d *baseWriter) mayLose(sv *shadowCopy) bool {
	if sv.committed { // the provider has them
		return true
	}
	return d.readFailures >= readFailuresMax && d.hasBadSectors(sv.from)
}

// replaceOld handles a block of the base that does not match its entry. It puts the content for the
// shadow into block, and returns the leaf for the shadow.
func (d *baseWriter) replaceOld(sv *shadowCopy, block []byte, number int64, want leaf.Entry) (leaf.Leaf, error) {
	off := number * leaf.BlockSize
	if d.dir.lacksContent() { // the content was evicted, so only its leaf is known
		clear(block)
		return leafOrBad(want), nil
	}

	repaired := sv.from.repairFromPartner(off, len(block)) && sv.from.readBlocks(block, off) == nil && sv.from.matches(want, number, block)
	if repaired {
		return sv.from.leafOf(number, block), nil
	}

	onlyPartnerHasIt := !sv.committed && !want.Bad()
	if onlyPartnerHasIt && d.content.postponeLoss(sv.from) {
		return 0, errAwaitsPartner
	}
	if leaf.IsZero(block) { // a hole would say that the content was given up rather than lost
		copy(block, lostBlock)
	}
	return leaf.Bad, nil
}

// list adds a block to those whose entries flushSaved stores.
func (sv *shadowCopy) list(block int64, l leaf.Leaf) {
	sv.blocks = append(sv.blocks, block)
	sv.leaves = append(sv.leaves, l)
}

// flushSaved makes the blocks durable and stores their entries. The entries must be durable before
// the base changes.
func (d *baseWriter) flushSaved(sv *shadowCopy) error {
	if len(sv.blocks) == 0 {
		return nil
	}
	if err := d.sync(sv.to); err != nil {
		return err
	}
	if err := sv.to.leaves.StoreEach(sv.blocks, sv.leaves); err != nil {
		return err
	}
	sv.blocks, sv.leaves = sv.blocks[:0], sv.leaves[:0]
	return nil
}
