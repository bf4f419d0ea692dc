package replicate

import (
	"context"
	"sync"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/target/backoff"
)

// comparisons holds the requests of SendDifferences. It is safe for concurrent use.
type comparisons struct {
	mu      sync.Mutex
	volumes map[ident.VolumeID]*ident.Point // the point after which the epoch compares; nil until an epoch has been chosen
}

// SendDifferences makes the provider's copy of a volume equal to the gateway's, whatever the
// gateway has recorded about their differences. An epoch compares all blocks and sends those that
// differ. SendDifferences returns when that epoch is committed. If the comparison failed, the epoch
// has only the hosts' writes, so the caller must check the result.
func (s *Shipper) SendDifferences(ctx context.Context, v ident.VolumeID) error {
	c := &s.resync.comparisons
	c.mu.Lock()
	if c.volumes == nil {
		c.volumes = make(map[ident.VolumeID]*ident.Point)
	}

	c.volumes[v] = nil
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.volumes, v)
	}()

	for {
		if err := s.opt.Group.SealEmpty(ctx); err != nil {
			return err
		}
		if err := s.opt.Group.Commit(ctx); err != nil {
			return err
		}

		c.mu.Lock()
		after := c.volumes[v]
		c.mu.Unlock()

		if after != nil && *after != s.opt.Group.Ledger().Committed {
			return nil
		}
		if err := backoff.Sleep(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// comparisonDue reports whether the epoch that follows previous must compare the volume with that
// point. An epoch that is packaged ahead cannot, because the provider does not have the point yet.
func (s *Shipper) comparisonDue(v ident.VolumeID, previous ident.Point) bool {
	c := &s.resync.comparisons
	c.mu.Lock()
	defer c.mu.Unlock()
	after, requested := c.volumes[v]
	if !requested || after != nil && *after != previous || previous != s.opt.Group.Ledger().Committed || s.resync.stuck() != nil {
		return false
	}
	c.volumes[v] = &previous
	return true
}

// ComparisonWatcher may be implemented by the Content of a Shipper.
type ComparisonWatcher interface {
	// Compared reports that a volume has been compared with a point up to the byte offset end.
	Compared(v ident.VolumeID, end int64)
}

// localOf returns the new content of v as one side of a comparison.
func (s *Shipper) localOf(v *intercept.EpochVolume) blocksync.Local {
	local := blocksync.Local{Size: v.Size, Leaves: s.leavesOf(v), Reads: s.hasCopy()}
	if stored, ok := v.New.(intercept.LeafView); ok && s.overwriting != nil && v.HasLeaves && !v.Partial {
		// Only the blocks that differ are read, so damage in any other block neither stops the
		// overwrite nor becomes part of it.
		local.Leaves, local.Reads = blockdiff.Stored(v.Scheme, stored.Leaves), false
	}
	if sparse, ok := v.New.(codec.Sparse); ok {
		local.DataFrom = sparse.DataFrom
	}
	return local
}

// differences compares v with the same volume at a point, and returns the ranges that differ, and
// the state hash of the blocks that do not. Apart from the result, its memory use does not depend
// on the size of the volume.
func (s *Shipper) differences(ctx context.Context, v *intercept.EpochVolume, there *blocksync.Source, mode blocksync.Mode) (out []intercept.Extent, same leaf.State, err error) {
	var done int64
	err = there.Scan(ctx, blocksync.Comparison{Local: s.localOf(v), Mode: mode}, func(b *blocksync.Batch) error {
		for i, block := range b.Blocks {
			if !b.Differs(block) {
				same = same.Replace(v.ID, uint64(block), 0, b.Have[i])
				continue
			}
			off := block * leaf.BlockSize
			x := intercept.Extent{Off: off, Len: min(leaf.BlockSize, v.Size-off), Zero: b.Have[i] == 0, Tag: unknownTag}
			if n := len(out); n > 0 && out[n-1].Off+out[n-1].Len == x.Off && out[n-1].Zero == x.Zero {
				out[n-1].Len += x.Len
			} else {
				out = append(out, x)
			}
		}

		done += b.Bytes
		if w, ok := s.opt.Content.(ComparisonWatcher); ok {
			w.Compared(v.ID, done)
		}
		return nil
	})
	return out, same, err
}

// unknownTag is the neutral tag for a difference found by comparison, where the original write is
// unknown.
var unknownTag = classify.MakeTag(classify.LargeData, classify.Unknown, false)
