package replicate

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/stages"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// When the provider is asked what it contains, and for how much at a time.
const (
	borrowMin    = 1 << 20  // an epoch with fewer written bytes is not asked for
	borrowAlways = 64 << 20 // one with so many is, however often the answer was nothing
	askBlocks    = 8192     // written blocks that one question is about
	askNear      = 256      // blocks before and after a hit that are asked for too
	hookShare    = 8        // one block in so many is asked for first of all
	vainMax      = 5        // after so many vain epochs, one in 2^vainMax is asked for

	askTimeout = 20 * time.Second // then the epoch is sent as it is
)

// borrowing is what a Shipper knows of what its provider lends. Used by the goroutine of Run.
type borrowing struct {
	lender Lender
	off    bool // the provider of the session does not lend
	vain   int  // epochs for which nothing was found, one after the other
	skip   int  // epochs that are not asked for
}

// worth reports whether an epoch in which n bytes were written is worth a question.
func (b *borrowing) worth(n int64) bool {
	if b.lender == nil || b.off || n < borrowMin {
		return false
	}
	if b.skip > 0 && n < borrowAlways {
		b.skip--
		return false
	}
	return true
}

// learn notes what became of the questions of one epoch.
func (b *borrowing) learn(l *loans) {
	switch {
	case l == nil:
	case l.off:
		b.off = true
	case l.found > 0:
		b.vain, b.skip = 0, 0
	case l.asked > 0:
		b.vain = min(b.vain+1, vainMax)
		b.skip = 1<<b.vain - 1
	}
}

// borrow returns the questions of the current epoch, whose volumes are given; nil if there are none.
func (s *Shipper) borrow(term uint64, volumes []intercept.EpochVolume) *loans {
	var n int64
	for i := range volumes {
		for _, x := range volumes[i].Extents {
			if !x.Zero {
				n += x.Len
			}
		}
	}
	if !s.borrowing.worth(n) {
		return nil
	}
	return &loans{lender: s.borrowing.lender, group: s.opt.Group.ID(), term: term, loan: Loan{Cluster: s.cluster()}, stages: s.stages}
}

// loans are the questions of one epoch. Used by the goroutine that encodes it.
type loans struct {
	lender Lender
	group  ident.GroupID
	term   uint64
	loan   Loan
	stages *stages.Meter

	off          bool // the provider does not lend
	failed       error
	asked, found int // blocks
}

// of returns what finds content of one volume.
func (l *loans) of(c *codec.VolumeChange) codec.Stored { return &borrower{loans: l, change: c} }

// borrower answers codec.Stored for one volume, some megabytes ahead.
type borrower struct {
	*loans
	change    *codec.VolumeChange
	blocks    []int64 // written blocks that were asked for, ascending
	locations []pack.Place
	end       int64 // bytes; up to here all was asked for
	buf       []byte
}

// Stored implements codec.Stored. When the provider can not be asked, nothing is stored.
func (b *borrower) Stored(ctx context.Context, off int64, locations []pack.Place) error {
	end := min(off+int64(len(locations))*leaf.BlockSize, b.change.Size) // the last block may be short
	for b.end < end && !b.off && b.failed == nil {
		if err := b.ask(ctx, off); err != nil {
			return err
		}
	}
	i, _ := slices.BinarySearch(b.blocks, off/leaf.BlockSize)
	for ; i < len(b.blocks) && b.blocks[i] < off/leaf.BlockSize+int64(len(locations)); i++ {
		locations[b.blocks[i]-off/leaf.BlockSize] = b.locations[i]
	}
	return nil
}

// ask asks for the next written blocks after those that were asked for, and forgets those before off.
func (b *borrower) ask(ctx context.Context, off int64) error {
	blocks, leaves, err := b.next(max(off, b.end))
	if err != nil {
		return err
	}
	locations := make([]pack.Place, len(blocks))
	if err := b.findAll(ctx, leaves, locations); err != nil {
		return err
	}
	i, _ := slices.BinarySearch(b.blocks, off/leaf.BlockSize)
	b.blocks = append(slices.Clone(b.blocks[i:]), blocks...)
	b.locations = append(slices.Clone(b.locations[i:]), locations...)
	return nil
}

// findAll asks for a few blocks, and for the others around those that are stored.
func (b *borrower) findAll(ctx context.Context, leaves []leaf.Leaf, locations []pack.Place) error {
	defer b.stages.Enter(b.stages.Enter(stages.Sending))
	var first []int
	for i, l := range leaves {
		if l != 0 && l%hookShare == 0 {
			first = append(first, i)
		}
	}
	hits, err := b.find(ctx, leaves, locations, first)
	if err != nil || len(hits) == 0 {
		return err
	}
	hits, err = b.find(ctx, leaves, locations, near(hits, leaves))
	b.found += len(hits)
	return err
}

// next returns the next written blocks from off on, and their leaves.
func (b *borrower) next(off int64) (blocks []int64, leaves []leaf.Leaf, err error) {
	c := b.change
	b.end = c.Size
	from := sort.Search(len(c.Extents), func(i int) bool { return c.Extents[i].Off+c.Extents[i].Len > off })
	for _, x := range c.Extents[from:] {
		if x.Zero {
			continue
		}
		lo, hi := max(off, x.Off)/leaf.BlockSize, (x.Off+x.Len+leaf.BlockSize-1)/leaf.BlockSize
		if n := len(blocks); n > 0 {
			lo = max(lo, blocks[n-1]+1)
		}
		for at := lo; at < hi; {
			n := min(hi-at, readBytesMax/leaf.BlockSize, int64(askBlocks-len(blocks)))
			if n == 0 {
				b.end = at * leaf.BlockSize
				return blocks, leaves, nil
			}
			if leaves, err = b.hash(leaves, at, n); err != nil {
				return nil, nil, err
			}
			for ; n > 0; n-- {
				blocks = append(blocks, at)
				at++
			}
		}
	}
	return blocks, leaves, nil
}

// hash appends the leaves of n new blocks.
func (b *borrower) hash(leaves []leaf.Leaf, first, n int64) ([]leaf.Leaf, error) {
	if b.buf == nil {
		b.buf = make([]byte, readBytesMax)
	}
	buf := b.buf[:n*leaf.BlockSize]
	if err := b.change.New.ReadAt(buf, first*leaf.BlockSize); err != nil {
		return nil, fmt.Errorf("content of volume %s at %d+%d: %w", b.change.Volume, first*leaf.BlockSize, len(buf), err)
	}
	for ; len(buf) > 0; buf = buf[leaf.BlockSize:] {
		leaves = append(leaves, leaf.Of(buf[:leaf.BlockSize]))
	}
	return leaves, nil
}

// near lists the blocks around hits that are not zero, hits among them.
func near(hits []int, leaves []leaf.Leaf) (out []int) {
	done := 0
	for _, h := range hits {
		for i := max(done, h-askNear); i < min(len(leaves), h+askNear+1); i++ {
			if leaves[i] != 0 {
				out = append(out, i)
			}
			done = i + 1
		}
	}
	return out
}

// find asks for the leaves that wanted lists, enters their locations and returns which have one. A provider that can not be
// asked contains nothing, for the rest of the epoch.
func (b *borrower) find(ctx context.Context, leaves []leaf.Leaf, locations []pack.Place, wanted []int) (hits []int, err error) {
	if len(wanted) == 0 {
		return nil, nil
	}
	q, got := make([]leaf.Leaf, len(wanted)), make([]pack.Place, len(wanted))
	for i, w := range wanted {
		q[i] = leaves[w]
	}
	var loan Loan
	err = timed(ctx, b.stages, func(ctx context.Context) (err error) {
		limited, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		loan, err = b.lender.Find(limited, b.group, b.term, q, got)
		return err
	})
	b.asked += len(wanted)
	if err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		b.failed, b.off = err, status.Code(err) == codes.Unimplemented
		return nil, nil
	}
	if b.off = loan.Challenge == nil; b.off {
		return nil, nil
	}
	b.loan.Challenge = loan.Challenge
	for i, w := range wanted {
		if locations[w] = got[i]; !got[i].IsZero() {
			hits = append(hits, w)
		}
	}
	return hits, nil
}
