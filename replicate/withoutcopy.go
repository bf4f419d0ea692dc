package replicate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/signature"
	"github.com/weirstor/weir/target/backoff"
)

// searchBlocks is the number of written blocks within which moved grains are found.
const searchBlocks = 1 << 15

// hasCopy reports whether the gateway has all content of the group.
func (s *Shipper) hasCopy() bool { return s.opt.Group.LocalCopy() == intercept.FullCopy }

func inFirstCopy(e *intercept.Epoch) bool {
	return slices.ContainsFunc(e.Volumes(), func(v intercept.EpochVolume) bool { return v.Partial })
}

// leavesOf returns the source of the new leaves of v. With a local copy they are computed, so that
// the content is checked too.
func (s *Shipper) leavesOf(v *intercept.EpochVolume) blockdiff.Source {
	stored, ok := v.New.(intercept.LeafView)
	if ok && !s.hasCopy() {
		return blockdiff.Stored(v.Scheme, stored.Leaves)
	}
	hashed := blockdiff.Hashed(v.Scheme, v.New.ReadAt, v.Size, make([]byte, readBytesMax))
	if !ok {
		return hashed
	}
	return hashedOrStored(hashed, blockdiff.Stored(v.Scheme, stored.Leaves))
}

// withPartialOld is withFallbacks for a group without a local copy.
func (s *Shipper) withPartialOld(ctx context.Context, volumes []intercept.EpochVolume, previous ident.Point) []intercept.EpochVolume {
	volumes = slices.Clone(volumes)
	for i := range volumes {
		v := &volumes[i]
		local, ok := v.Old.(intercept.LeafView)
		if !ok {
			continue // the caller has chosen the old content
		}
		remote := &PointView{ctx, s.opt.Content, previous, v.ID, v.OldSize, v.Scheme}
		if (v.Compare || s.comparisonDue(v.ID, previous)) && s.narrow(ctx, v, remote) {
			local = nil
		}
		v.Old = newPartialOld(remote, local, v.New)
	}

	return volumes
}

// blocksOf returns the blocks below size that the extents touch. It includes discarded ones only if
// zeroes is set.
func blocksOf(extents []intercept.Extent, size int64, zeroes bool) (blocks []int64) {
	var next int64
	for _, x := range extents {
		if x.Zero && !zeroes {
			continue
		}
		for next = max(next, x.Off/leaf.BlockSize); next < blockdiff.Blocks(min(x.Off+x.Len, size)); next++ {
			blocks = append(blocks, next)
		}
	}
	return blocks
}

// eachRun calls visit for the runs of consecutive blocks, of at most readBytesMax.
func eachRun(blocks []int64, visit func(first int64, n int) error) error {
	for len(blocks) > 0 {
		n := 1
		for n < min(len(blocks), readBytesMax/leaf.BlockSize) && blocks[n] == blocks[0]+int64(n) {
			n++
		}
		if err := visit(blocks[0], n); err != nil {
			return err
		}
		blocks = blocks[n:]
	}
	return nil
}

// learnOld fills the partialOld views among volumes with the provider's hashes.
func (s *Shipper) learnOld(term uint64, volumes []intercept.EpochVolume) error {
	for _, v := range volumes {
		o, ok := v.Old.(*partialOld)
		if !ok {
			continue
		}
		if err := s.fetchLeaves(o, &v); err != nil {
			return err
		}

		sign := !v.Partial // the previous point of a first copy may not be committed yet
		for written := range slices.Chunk(blocksOf(v.Extents, v.Size, false), searchBlocks) {
			blocks, err := o.markOverwritten(written, !v.Partial)
			if err != nil {
				return err
			}
			if !sign || len(blocks) == 0 {
				continue
			}
			if err := s.awaitIngestion(o, blocks[0]); err != nil {
				return err
			}
			if err = s.locateOld(o, blocks, written); err == nil {
				continue
			}
			if intercept.IsUnavailable(err) || errors.Is(err, errNoAnswer) && s.unreachable(o.remote.ctx, term) {
				return err
			}

			sign = false
			s.opt.Logger.Warn("the provider has sent no signatures, so changed blocks are sent whole", "group", s.opt.GroupName, "err", err)
		}
	}

	return nil
}

// awaitIngestion lets a staged part wait until a node has ingested the previous one, because whole
// blocks would not end the round sooner. It asks for the leaf of one old block, and returns
// errNoAnswer if the part must be packaged again.
func (s *Shipper) awaitIngestion(o *partialOld, block int64) error {
	if o.staging == nil || o.local == nil { // without local, fetchLeaves has waited
		return nil
	}
	if _, err := s.blockLeaves(o.holder(block), []int64{block}); errors.Is(err, errNoAnswer) {
		return err
	}
	return nil
}

// reachTimeout is the time after which the provider counts as unreachable.
const reachTimeout = 5 * time.Second

// unreachable reports whether signatures are missing because of an outage, during which whole
// blocks could not be sent either.
func (s *Shipper) unreachable(ctx context.Context, term uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	return s.opt.Provider.CheckSession(ctx, s.opt.Group.ID(), term, ident.Point{}) != nil
}

// fetchLeaves fetches the old leaves of the written blocks, unless the gateway has them. A staging
// volume holds those that are not zero there.
func (s *Shipper) fetchLeaves(o *partialOld, v *intercept.EpochVolume) error {
	if o.local != nil {
		return nil
	}

	for _, block := range blocksOf(v.Extents, v.Size, false) {
		o.leaves[block] = 0
	}

	for _, from := range o.holders() {
		blocks := o.heldBy(o.remote, blocksOf(v.Extents, from.size, true))
		leaves, err := s.blockLeaves(from, blocks)
		if err != nil {
			return err
		}

		for i, l := range leaves {
			if l == 0 {
				continue
			}
			if o.leaves[blocks[i]] = l; from != o.remote {
				o.staging.held.Add(uint64(blocks[i]))
			}
		}
	}

	return nil
}

// markOverwritten marks the written blocks that held data as unknown, and returns them. With
// suspect they count as compressible until a signature says otherwise, so that a failure cannot
// silence the ransomware alert.
func (o *partialOld) markOverwritten(written []int64, suspect bool) (blocks []int64, err error) {
	err = eachRun(written, func(first int64, n int) error {
		leaves := make([]leaf.Leaf, n)
		err := o.Leaves(leaves, first)
		for i, l := range leaves {
			if block := first + int64(i); l != 0 {
				blocks, o.overwritten[block] = append(blocks, block), nil
				o.compressible[block] = suspect
			}
		}
		return err
	})
	return blocks, err
}

// locateOld finds the old content of blocks in the new content: at its own address, or anywhere in
// the written blocks.
func (s *Shipper) locateOld(o *partialOld, blocks, written []int64) error {
	var compared []int64
	var results []signature.Result
	for _, from := range o.holders() {
		held := o.heldBy(from, blocks)
		more, err := s.compareBlocks(from, o.new, held)
		if err != nil {
			return err
		}
		compared, results = append(compared, held...), append(results, more...)
	}
	return inBackground(func() error { return o.locateGrains(compared, results, written) })
}

// locateGrains records the results for blocks, and searches the written blocks for the grains that
// differ.
func (o *partialOld) locateGrains(blocks []int64, results []signature.Result, written []int64) error {
	var moved []uint64
	for i := range results {
		for g := range results[i].Differing.All() {
			moved = append(moved, results[i].Grains[g])
		}
	}

	finder := signature.NewFinder(moved, o.remote.seed())
	buf := make([]byte, min(readBytesMax, len(written)*leaf.BlockSize))
	err := eachRun(written, func(first int64, n int) error {
		if err := o.remote.ctx.Err(); err != nil {
			return err
		}
		if err := o.new.ReadAt(buf[:n*leaf.BlockSize], first*leaf.BlockSize); err != nil {
			return err
		}

		finder.Search(buf[:n*leaf.BlockSize], first*leaf.BlockSize)
		return nil
	})
	if err != nil {
		return err
	}

	for i, block := range blocks {
		r := &results[i]
		b := &oldBlock{known: r.Equal}
		for g := range b.offsets {
			b.offsets[g] = block*leaf.BlockSize + int64(g)*signature.GrainBytes
		}

		for g := range r.Differing.All() {
			if off := finder.Offset(r.Grains[g]); off >= 0 {
				b.offsets[g], b.known = off, b.known|signature.GrainSet(1<<g).Cells()
			}
		}

		if o.compressible[block] = r.Compressible; b.known != 0 {
			o.overwritten[block] = b
		}
	}

	return nil
}

// errNeedsRound means that the current epoch can be sent only together with a later round.
var errNeedsRound = errors.New("replication waits for the machine's next round")

// wantMissing returns errNeedsRound if packaging has failed with err for lack of new content, and
// asks for that content. Otherwise it returns err.
func (s *Shipper) wantMissing(err error) error {
	if s.hasCopy() || !intercept.IsUnavailable(err) {
		return err
	}
	for i, v := range s.current.volumes {
		if s.opt.Group.Want(s.current.epoch, i, v.Extents) {
			err = fmt.Errorf("%w, which reads blocks of volume %s again", errNeedsRound, v.Name)
		}
	}
	return err
}

// roundPoll is the time between two checks for the end of a round.
const roundPoll = 250 * time.Millisecond

// awaitRound returns the current epoch to the write path, and waits until rounds have supplied all
// wanted blocks. The epoch is known not to be committed.
func (s *Shipper) awaitRound(ctx context.Context, term uint64, reason error) error {
	group := s.opt.Group
	firstCopy := inFirstCopy(s.current.epoch)
	s.opt.Logger.Warn("the gateway lacks data that the provider needs", "group", s.opt.GroupName, "reason", reason)
	s.dropAhead()
	s.current.sent = false
	s.drop()
	group.Stall()
	s.setState(Following, reason)
	defer s.setState(Following, nil)

	for polls := 1; ; polls++ {
		err := cmp.Or(backoff.Sleep(ctx, roundPoll), group.Err())
		if err == nil && polls%int(checkEveryDefault/roundPoll) == 0 {
			err = s.opt.Provider.CheckSession(ctx, group.ID(), term, ident.Point{})
		}
		wanted := slices.ContainsFunc(group.Volumes(), func(v *intercept.Volume) bool { return len(v.Wanted(1)) > 0 })
		if err != nil || !wanted && (firstCopy || !group.RoundOpen()) {
			return err
		}
	}
}
