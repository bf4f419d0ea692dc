package replicate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/stages"
)

// Parameters of the deduplication queries, which ask the provider for blocks that it already
// stores.
const (
	dedupMinBytes    = 1 << 20  // an epoch with fewer written bytes makes no queries
	dedupAlwaysBytes = 64 << 20 // an epoch with this many bytes always does, because its queries overlap its uploads
	queryBlocks      = 8192     // written blocks covered by one query
	queryRadius      = 256      // blocks on each side of a hit that the follow-up query includes
	sampleDivisor    = 8        // the first query samples one block in this many
	probeStep        = 1 << 20  // a probe reads probeBytes out of every probeStep bytes
	probeBytes       = 128 << 10

	queryTimeout = 20 * time.Second // after this, the blocks are sent without deduplication
)

// dedupPolicy is the Shipper's deduplication state across epochs. It is used by Run's goroutine.
type dedupPolicy struct {
	lender Deduplicator
	off    bool // the session's provider does not offer deduplication
	seeds  seedState

	expected atomic.Pointer[expectedPoint] // see Shipper.ExpectPoint
}

// seedState says whether the cluster had seeds at the latest reply. With seeds, a query that fails
// says nothing about the next ones.
type seedState int

const (
	seedsUnknown seedState = iota
	seedsAbsent
	seedsPresent
)

// record keeps what one epoch's queries have shown about the provider.
func (b *dedupPolicy) record(l *epochDedup) {
	if l != nil {
		b.seeds = l.seeds
		b.off = b.off || l.off
	}
}

// worthQuerying reports whether the n bytes that are packaged for e may be at the provider. The
// upload waits for the first query, so the short writes of a database, whose blocks exist nowhere
// else, make none. Earlier misses do not count, because shared content may follow any new data.
func (s *Shipper) worthQuerying(e *intercept.Epoch, n int64) bool {
	switch {
	case n < dedupMinBytes:
		return false
	case n >= dedupAlwaysBytes, s.opt.Group.HasRounds(): // a round's writes do not show how the machine wrote
		return true
	}

	writes := s.pacer.demandOf(s.opt.Group, e)
	writes.bytes = n // a resync packages more than the epoch's writes
	return !writes.shortWrites()
}

// startDedup returns the deduplication state for packaging n bytes of the epoch e, or nil if the
// epoch makes no queries.
func (s *Shipper) startDedup(term uint64, e *intercept.Epoch, n int64, probe bool) *epochDedup {
	var expected uint64
	if p := s.dedup.expected.Load(); p != nil && s.opt.Group.Ledger().Committed.End < p.until {
		expected = p.number
	}
	if s.dedup.lender == nil || s.dedup.off {
		return nil
	}
	if expected == 0 && !s.worthQuerying(e, n) {
		return nil
	}

	return &epochDedup{
		lender:   s.dedup.lender,
		group:    s.opt.Group.ID(),
		term:     term,
		loan:     DedupChallenge{Cluster: s.cluster()},
		stages:   s.stages,
		probe:    probe && expected == 0,
		expected: expected,
		seeds:    s.dedup.seeds,
	}
}

// epochDedup is the deduplication state of one epoch. The epoch's pieces use it concurrently.
type epochDedup struct {
	lender   Deduplicator
	group    ident.GroupID
	term     uint64
	stages   *stages.Meter
	probe    bool   // the link is fast, so a range is hashed in full only if a probe of it has a hit
	expected uint64 // the number of a point that probably has the written blocks, or 0

	mu     sync.Mutex // guards the fields below while the epoch is encoded
	loan   DedupChallenge
	off    bool // the provider does not offer deduplication
	failed bool
	seeds  seedState
}

// terms returns the DedupChallenge, and whether further queries are allowed.
func (l *epochDedup) terms() (on DedupChallenge, open bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.loan, !l.failed
}

func (l *epochDedup) mayHaveSeeds() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.seeds != seedsAbsent && l.expected == 0
}

// forVolume returns the codec.Stored for one volume.
func (l *epochDedup) forVolume(c *codec.VolumeChange) codec.Stored {
	return volumeDedup{epochDedup: l, change: c}
}

// volumeDedup implements codec.Stored for one volume.
type volumeDedup struct {
	*epochDedup
	change   *codec.VolumeChange
	metadata bool // the kind of blocks that the current call of Stored considers
}

// Stored implements codec.Stored. It queries a sample of the blocks first, and then the neighbours
// of each hit. If a query fails, the remaining blocks count as not stored.
func (b volumeDedup) Stored(ctx context.Context, off, end int64, metadata bool) (map[int64]pack.Location, error) {
	if b.metadata = metadata; metadata && !b.mayHaveSeeds() { // other volumes rarely have the same metadata
		return nil, nil
	}

	if b.probe && !metadata {
		if hit, err := b.probeHits(ctx, off, end); !hit {
			return nil, cmp.Or(err, ctx.Err())
		}
	}

	stored := make(map[int64]pack.Location)
	for _, open := b.terms(); open && off < end && ctx.Err() == nil; _, open = b.terms() {
		blocks, leaves, err := b.next(off, end)
		if err != nil || len(blocks) == 0 {
			return stored, err
		}
		found := func(i int, at pack.Location) { stored[blocks[i]] = at }
		if b.expected != 0 {
			b.find(ctx, blocks, leaves, indexesOf(leaves), found)
		} else {
			b.find(ctx, blocks, leaves, nearHits(b.find(ctx, blocks, leaves, hooksOf(leaves), found), leaves), found)
		}
		off = (blocks[len(blocks)-1] + 1) * leaf.BlockSize
	}

	return stored, ctx.Err()
}

func indexesOf(leaves []leaf.Leaf) []int {
	all := make([]int, len(leaves))
	for i := range all {
		all[i] = i
	}
	return all
}

// hooksOf returns the indexes of the leaves that the first query asks for.
func hooksOf(leaves []leaf.Leaf) (hooks []int) {
	for i, l := range leaves {
		if l != 0 && l%sampleDivisor == 0 {
			hooks = append(hooks, i)
		}
	}
	return hooks
}

// probeHits reports whether the provider stores a block in a few short parts of [off, end). It
// spares new data a second pass of reading and hashing, and may miss duplicates that are shorter
// than probeStep.
func (b volumeDedup) probeHits(ctx context.Context, off, end int64) (bool, error) {
	var blocks []int64
	var leaves []leaf.Leaf
	for _, open := b.terms(); open && off < end && len(leaves) < queryBlocks-probeBytes/leaf.BlockSize; off += probeStep {
		written := b.change.Within(off, end)
		if len(written) == 0 {
			break
		}

		if x := written[0]; x.Zero { // a discard can be very long
			off = x.Off + x.Len - probeStep
			continue
		}

		off = max(off, written[0].Off)
		numbers, part, err := b.next(off, min(end, off+probeBytes))
		if err != nil {
			return false, err
		}

		blocks, leaves = append(blocks, numbers...), append(leaves, part...)
	}

	return len(b.find(ctx, blocks, leaves, hooksOf(leaves), func(int, pack.Location) {})) > 0, nil
}

// hashBlocks is the number of blocks read at a time, few enough to stay in the CPU cache.
const hashBlocks = 64

// next returns the numbers and leaves of the first written blocks in [off, end), at most
// queryBlocks of them.
func (b volumeDedup) next(off, end int64) (blocks []int64, leaves []leaf.Leaf, err error) {
	var buf []byte
	at := off / leaf.BlockSize
	for _, x := range b.change.Within(off, end) {
		if x.Zero {
			continue
		}

		stop := blockdiff.Blocks(min(x.Off+x.Len, end))
		for at = max(at, x.Off/leaf.BlockSize); at < stop && len(blocks) < queryBlocks; {
			kind, regionEnd := b.change.Map.RegionAt(at * leaf.BlockSize)
			last := blockdiff.Blocks(min(regionEnd, stop*leaf.BlockSize))
			if kind.IsMetadata() != b.metadata {
				at = last
				continue
			}

			n := int(min(last-at, hashBlocks, int64(queryBlocks-len(blocks))))
			buf = slices.Grow(buf[:0], n*leaf.BlockSize)[:n*leaf.BlockSize]
			if err := b.change.New.ReadAt(buf, at*leaf.BlockSize); err != nil {
				return nil, nil, fmt.Errorf("content at %d+%d: %w", at*leaf.BlockSize, len(buf), err)
			}

			for i := range n {
				blocks, leaves, at = append(blocks, at), append(leaves, b.change.Scheme.Of(at, blockdiff.Block(buf, i))), at+1
			}
		}
	}

	return blocks, leaves, nil
}

// nearHits returns the indexes of the non-zero blocks within queryRadius of a hit, including the
// hits.
func nearHits(hits []int, leaves []leaf.Leaf) (out []int) {
	done := 0
	for _, h := range hits {
		for i := max(done, h-queryRadius); i < min(len(leaves), h+queryRadius+1); i++ {
			if leaves[i] != 0 {
				out = append(out, i)
			}
			done = i + 1
		}
	}
	return out
}

// find queries the leaves at the indexes in wanted. It calls found for each one that the provider
// stores, and returns those indexes. Unless the cluster has seeds, a failed query disables
// deduplication for the rest of the epoch.
func (b volumeDedup) find(ctx context.Context, blocks []int64, leaves []leaf.Leaf, wanted []int, found func(int, pack.Location)) (hits []int) {
	if len(wanted) == 0 {
		return nil
	}
	defer b.stages.Await()()

	q, got := make([]leaf.Leaf, len(wanted)), make([]pack.Location, len(wanted))
	at := BlockQuery{volume: b.change.Volume, scheme: b.change.Scheme, blocks: make([]int64, len(wanted)), point: b.expected}
	for i, w := range wanted {
		q[i], at.blocks[i] = leaves[w], blocks[w]
	}

	var loan DedupChallenge
	err := timed(ctx, b.stages, func(ctx context.Context) (err error) {
		limited, cancel := context.WithTimeout(ctx, queryTimeout)
		defer cancel()
		if finder, ok := b.lender.(BlockFinder); ok {
			loan, err = finder.FindAt(limited, b.group, b.term, at, q, got)
		} else {
			loan, err = b.lender.Find(limited, b.group, b.term, q, got)
		}
		return err
	})

	b.mu.Lock()
	defer b.mu.Unlock()

	if err != nil || loan.Challenge == nil {
		b.off = b.off || err == nil
		b.failed = b.off || b.seeds != seedsPresent
		return nil
	}

	b.loan.Challenge, b.seeds = loan.Challenge, seedsAbsent
	if loan.Seeded {
		b.seeds = seedsPresent
	}

	for i, w := range wanted {
		if !got[i].IsZero() {
			hits = append(hits, w)
			found(w, got[i])
		}
	}

	return hits
}
