package intercept

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// save durably copies the blocks that l will overwrite to a shadow, so that the point that ends at kept stays readable. It does
// nothing if kept is 0.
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
)

// shadowCopy is the state of copying one volume's blocks to a shadow. The listed blocks have been written, but their leaves are
// not stored yet.
type shadowCopy struct {
	from, to  *base
	committed bool // the provider has the point of the shadow
	blocks    []int64
	leaves    []leaf.Leaf

	step         int64                  // the step that have and want describe; -1 before the first
	have, want   [stepBlocks]leaf.Entry // leaf entries of the shadow and of the base
	spaceChecked bool                   // free space has been checked in this step
}

// saveVolume copies the blocks of one volume that l touches and that are not in s yet.
func (d *baseWriter) saveVolume(l *layer, s *shadow, info *checkpoint.Volume) error {
	to, err := s.create(d.dir, info)
	if err != nil {
		return err
	}
	sv := &shadowCopy{from: d.bases.get(info.Number), to: to, committed: s.end <= d.shadows.ledger.committedEnd(), step: -1}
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
			if err := d.saveBlocks(sv, next, n); err != nil {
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

// saveBlocks copies those of n blocks in one step that are not in the shadow yet. Such a block has never been overwritten, so
// it must match its leaf. If it does not, it is saved as damaged.
func (d *baseWriter) saveBlocks(sv *shadowCopy, first, n int64) error {
	if step := first / stepBlocks; step != sv.step {
		if err := errors.Join(sv.to.leaves.Load(sv.have[:], step*stepBlocks), sv.from.leaves.Load(sv.want[:], step*stepBlocks)); err != nil {
			return err
		}
		sv.step, sv.spaceChecked = step, false
		d.progress(float64(d.done) / float64(d.work))
	}
	have, want := sv.have[first%stepBlocks:], sv.want[first%stepBlocks:]
	for i := int64(0); i < n; i++ {
		from := i
		for i < n && !have[i].Set() {
			i++
		}
		if from < i {
			if err := d.saveRun(sv, first+from, want[from:i]); err != nil {
				return err
			}
		}
	}
	if len(sv.blocks) >= saveBatch || d.pacer.syncDue() {
		return d.flushSaved(sv)
	}
	return nil
}

// saveRun copies a run of unsaved blocks that starts at block first. want holds their leaves.
func (d *baseWriter) saveRun(sv *shadowCopy, first int64, want []leaf.Entry) error {
	p, began := d.buf[:len(want)*leaf.BlockSize], clock()
	var bad []int
	err := sv.from.content(p, first*leaf.BlockSize, want, nil)
	if unreadable(err) && (sv.committed || d.readFailures >= readFailuresMax && d.hasBadSectors(sv.from)) {
		d.logger.Error("content that is about to be overwritten cannot be read", "volume", sv.from.id, "replicated", sv.committed, "reason", err)
		bad, err = sv.from.readAround(p, first*leaf.BlockSize)
	}
	if err != nil {
		return err
	}
	d.ahead.read(first*leaf.BlockSize, len(p), began)
	data := 0 // start of the run of nonzero blocks that is not written yet
	write := func(end int) error {
		if data == end {
			return nil
		}
		if !sv.spaceChecked {
			if err := d.dir.checkSpace(); err != nil {
				return err
			}
			sv.spaceChecked = true
		}
		off := (first + int64(data)) * leaf.BlockSize
		if _, err := sv.to.file.WriteAt(p[data*leaf.BlockSize:end*leaf.BlockSize], off); err != nil {
			return fmt.Errorf("at %d: %w", off, err)
		}
		return d.pacer.wrote(sv.to, (end-data)*leaf.BlockSize)
	}
	for i, w := range want {
		block := p[i*leaf.BlockSize : (i+1)*leaf.BlockSize]
		l, absent := leaf.Of(block), false
		if !w.Matches(l) || slices.Contains(bad, i) {
			switch off := (first + int64(i)) * leaf.BlockSize; {
			case d.dir.lacksContent():
				l = leafOrBad(w)
				absent = true
			case sv.from.repairFromPartner(off, len(block)) && sv.from.readBlocks(block, off) == nil && w.Matches(leaf.Of(block)):
				l = leaf.Of(block)
			case !sv.committed && !w.Bad() && d.content.postponeLoss(sv.from):
				return errAwaitsPartner
			default:
				l = leaf.Bad
			}
		}
		if l == 0 || absent { // the shadow's file is sparse, so zeroes need not be written
			if err := write(i); err != nil {
				return err
			}
			data = i + 1
		}
		sv.blocks, sv.leaves = append(sv.blocks, first+int64(i)), append(sv.leaves, l)
	}
	return write(len(want))
}

// flushSaved makes the blocks durable and stores their entries. The entries must be durable before the base changes.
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

func (e *syncError) Unwrap() error { return e.err }
