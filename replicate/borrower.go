package replicate

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/stages"
)

// When the provider is asked what it contains, and for how much at a time.
const (
	borrowMin    = 1 << 20  // an epoch with fewer written bytes is not asked for
	borrowAlways = 64 << 20 // one with so many is, however often the answer was nothing
	askBlocks    = 8192     // written blocks that one question is about
	askNear      = 256      // blocks before and after a hit that are asked for too
	hookDivisor  = 8        // one block in so many is asked for first of all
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

// borrow returns the questions of an epoch in which n bytes were written; nil if there are none.
func (s *Shipper) borrow(term uint64, n int64) *loans {
	if !s.borrowing.worth(n) {
		return nil
	}
	return &loans{lender: s.borrowing.lender, group: s.opt.Group.ID(), term: term, loan: Loan{Cluster: s.cluster()}, stages: s.stages}
}

// loans are the questions of one epoch, which its pieces ask side by side.
type loans struct {
	lender Lender
	group  ident.GroupID
	term   uint64
	stages *stages.Meter

	mu           sync.Mutex // guards what follows, while the epoch is encoded
	loan         Loan
	off          bool // the provider does not lend
	failed       bool
	asked, found int // blocks
}

// terms returns the conditions of the loan, and whether more may be asked.
func (l *loans) terms() (on Loan, open bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.loan, !l.failed
}

// of returns what finds content of one volume.
func (l *loans) of(c *codec.VolumeChange) codec.Stored { return borrower{l, c} }

// borrower answers codec.Stored for one volume.
type borrower struct {
	*loans
	change *codec.VolumeChange
}

// Stored implements codec.Stored. It asks for a few blocks, and for the others around those that are stored. When the provider can not be
// asked, nothing is.
func (b borrower) Stored(ctx context.Context, off, end int64) (map[int64]pack.Location, error) {
	stored := make(map[int64]pack.Location)
	for _, open := b.terms(); open && off < end && ctx.Err() == nil; _, open = b.terms() {
		blocks, leaves, err := b.next(off, end)
		if err != nil || len(blocks) == 0 {
			return stored, err
		}
		var hooks []int
		for i, l := range leaves {
			if l != 0 && l%hookDivisor == 0 {
				hooks = append(hooks, i)
			}
		}
		found := func(i int, at pack.Location) { stored[blocks[i]] = at }
		b.find(ctx, leaves, near(b.find(ctx, leaves, hooks, found), leaves), found)
		off = (blocks[len(blocks)-1] + 1) * leaf.BlockSize
	}
	return stored, ctx.Err()
}

// hashBlocks is how many blocks are read at a time: they stay in the processor's cache.
const hashBlocks = 64

// next returns the first written blocks of [off, end), as many as one question is about, and their leaves.
func (b borrower) next(off, end int64) (blocks []int64, leaves []leaf.Leaf, err error) {
	var buf []byte
	at := off / leaf.BlockSize
	for _, x := range b.change.Within(off, end) {
		if x.Zero {
			continue
		}
		stop := blocksOf(min(x.Off+x.Len, end))
		for at = max(at, x.Off/leaf.BlockSize); at < stop && len(blocks) < askBlocks; {
			n := int(min(stop-at, hashBlocks, int64(askBlocks-len(blocks))))
			buf = slices.Grow(buf[:0], n*leaf.BlockSize)[:n*leaf.BlockSize]
			if err := b.change.New.ReadAt(buf, at*leaf.BlockSize); err != nil {
				return nil, nil, fmt.Errorf("content at %d+%d: %w", at*leaf.BlockSize, len(buf), err)
			}
			for i := range n {
				blocks, leaves, at = append(blocks, at), append(leaves, leaf.Of(blockOf(buf, i))), at+1
			}
		}
	}
	return blocks, leaves, nil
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

// find asks for the leaves that wanted lists, tells found of those that are stored, and returns them. A provider that can not be
// asked stores nothing, for the rest of the epoch.
func (l *loans) find(ctx context.Context, leaves []leaf.Leaf, wanted []int, found func(int, pack.Location)) (hits []int) {
	if len(wanted) == 0 {
		return nil
	}
	defer l.stages.Await()()
	q, got := make([]leaf.Leaf, len(wanted)), make([]pack.Location, len(wanted))
	for i, w := range wanted {
		q[i] = leaves[w]
	}
	var loan Loan
	err := timed(ctx, l.stages, func(ctx context.Context) (err error) {
		limited, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		loan, err = l.lender.Find(limited, l.group, l.term, q, got)
		return err
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	l.asked += len(wanted)
	if err != nil || loan.Challenge == nil {
		l.failed, l.off = true, l.off || err == nil || status.Code(err) == codes.Unimplemented
		return nil
	}
	l.loan.Challenge = loan.Challenge
	for i, w := range wanted {
		if !got[i].IsZero() {
			hits = append(hits, w)
			found(w, got[i])
		}
	}
	l.found += len(hits)
	return hits
}
