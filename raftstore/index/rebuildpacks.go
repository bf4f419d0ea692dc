package index

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// rank orders the changes that one point makes to a slot. A change of a higher rank replaces one of
// a lower rank.
type rank uint8

const (
	rankFrame rank = iota
	// A reference always has the block's final content at its point, but its pack may be older than
	// a frame that the point has written and then replaced.
	rankReference
	// The entries of a manifest show its lost blocks as zero.
	rankLost
)

// origin describes the source of a change.
type origin struct {
	rank       rank
	unreadable bool      // the frame with the content is damaged or missing
	baseLeaf   leaf.Leaf // not 0 if the change is a single delta
}

// read scans all store packs, and what is left of the missing ones.
func (r *rebuild) read(report func(done, of int64)) error {
	if r.store.Linked() > 0 {
		if err := r.d.AllowLinked(); err != nil {
			return err
		}
	}

	packs, references := r.store.Packs(), r.store.ReferenceFiles()
	of := int64(0)
	for _, n := range packs {
		of += n
	}

	r.out.Packs = len(packs)
	for _, no := range r.store.Missing {
		packs[no] = 0
	}

	for _, no := range slices.Sorted(maps.Keys(packs)) {
		scan := packScan{r: r, no: no, intact: map[storepack.Ref]bool{}}
		if err := scan.run(references[no]); err != nil {
			return fmt.Errorf("store pack %d: %w", no, err)
		}
		r.out.Bytes += packs[no]
		report(r.out.Bytes, of)
	}

	return r.flush(pebble.NoSync)
}

// packScan reads one pack and its reference file, and takes what they have lost from the pack's
// summary.
type packScan struct {
	r      *rebuild
	no     uint32
	intact map[storepack.Ref]bool
	damage []error
}

func (p *packScan) run(referenceBytes int64) (err error) {
	r := p.r
	var file storepack.ReferenceFile
	if referenceBytes > 0 {
		if file, err = r.store.ReadReferences(p.no, referenceBytes); err != nil {
			return err
		}
	}

	summary, err := r.store.Summaries.Read(p.no, file.References)
	if err != nil {
		return err
	}

	for _, payload := range summary.Records {
		if err := p.record(payload); err != nil {
			return err
		}
	}

	err = r.store.Survey(p.no, p.frame, func(_ storepack.Ref, err error) { p.damage = append(p.damage, err) })
	if errors.Is(err, storepack.ErrDamaged) || errors.Is(err, storepack.ErrNotFound) { // the other packs still count
		p.damage = append(p.damage, err)
	} else if err != nil {
		return err
	}

	err = p.unseenFrames(summary.Frames)
	if err == nil {
		err = p.references(file, summary.References)
	}
	if err != nil || len(p.damage) == 0 {
		return err
	}

	r.blocks[p.no] += 0 // the node replaces the lost records of a pack only if the index knows the pack
	r.out.Damaged, r.out.DamagedPacks = append(r.out.Damaged, p.damage...), append(r.out.DamagedPacks, p.no)
	r.out.UnknownLoss = r.out.UnknownLoss || len(summary.Frames)+len(summary.Records) == 0
	return nil
}

func (p *packScan) record(payload []byte) error {
	r := p.r
	point, err := DecodePoint(payload)
	if err != nil {
		return err
	}
	if r.records[point.Group] == nil {
		r.records[point.Group] = map[uint64]*Point{}
	}

	r.records[point.Group][point.Number] = point // if there are duplicates, the last one was committed
	for _, v := range point.Volumes {
		r.highest = max(r.highest, v.Number)
	}

	return r.addLeafKey(point)
}

func (p *packScan) frame(ref storepack.Ref, typ uint8, payload []byte) error {
	p.intact[ref] = true
	if typ == storepack.TypePoint {
		return p.record(payload)
	}

	h, err := storepack.ParseHead(payload)
	if err != nil {
		return err
	}

	if r := p.r; typ == storepack.TypeLoose && r.loose != ref.Pack {
		r.loose = ref.Pack
		if err := r.d.AllowLoose(); err != nil {
			return err
		}
		if err := r.d.Packs.PutLoose(ref.Pack); err != nil {
			return err
		}
	}

	return p.head(ref, &h)
}

func (p *packScan) head(ref storepack.Ref, h *storepack.Head) error {
	r, first := p.r, 0
	r.blocks[p.no] += int64(len(h.Blocks))
	r.highest = max(r.highest, h.Volume)

	for _, c := range h.Slots {
		n, at := c.DataBlocks(), Loc{Ref: ref, Block: uint8(first)}
		from := origin{rank: rankFrame, unreadable: !p.intact[ref]}
		var err error
		if h.HasDeltas() {
			err = r.recordDeltas(h, c, at, from)
		} else {
			err = r.recordChange(h.Volume, c.Slot, h.Point, from, at, c.Data, c.Zero, h.Blocks[first:first+n])
		}

		if err != nil {
			return err
		}

		first += n
	}

	return nil
}

// unseenFrames adds the frames of the summary that the scan has not found. Those behind a destroyed
// header are still readable.
func (p *packScan) unseenFrames(frames []storepack.FrameAt) error {
	for i := range frames {
		ref := storepack.Ref{Pack: p.no, At: frames[i].At, Len: frames[i].Len}
		if p.intact[ref] {
			continue
		}
		_, _, err := p.r.store.ReadRaw(ref)
		if p.intact[ref] = err == nil; err != nil && len(p.damage) == 0 { // the pack was cut off between two frames
			p.damage = append(p.damage, err)
		}
		if err := p.head(ref, &frames[i].Head); err != nil {
			return err
		}
	}

	return nil
}

// references adds the references of the file, and those that only the summary still has.
func (p *packScan) references(file storepack.ReferenceFile, onlyInSummary storepack.References) error {
	if file.Damage != nil {
		p.damage = append(p.damage, file.Damage)
	}

	r, all := p.r, slices.Concat(file.References, onlyInSummary)
	if len(all) == 0 {
		return nil
	}

	state := PackState{ReferencesEnd: file.End}
	if len(onlyInSummary) > 0 {
		state.ReferencesEnd = ReferencesEndUnknown
	}

	for i := range all {
		state.SavedBytes += int64(all[i].Bytes)
		r.blocks[p.no] += int64(len(all[i].Positions))
		r.highest = max(r.highest, all[i].Head.Volume)
		if err := r.reference(&all[i], origin{rank: rankReference, unreadable: !p.intact[all[i].Ref]}); err != nil {
			return err
		}
	}

	if err := r.d.AllowReferences(); err != nil {
		return err
	}
	return r.put(packStateKey(p.no), state.encode())
}

func (r *rebuild) reference(ref *storepack.Reference, from origin) error {
	for _, run := range ref.Runs() {
		if err := r.recordChange(ref.Head.Volume, run.Slot, ref.Head.Point, from, Loc{Ref: ref.Ref, Block: run.First}, run.Data, 0, run.Blocks); err != nil {
			return err
		}
	}
	return nil
}
