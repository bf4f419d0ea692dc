package replicate

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// readsInFlight is the number of concurrent reads, chosen to saturate a high-latency link.
const readsInFlight = 4

// IncrementalRestore copies successive points of a group into a local directory while another gateway still serves the group, and
// finally takes the group over. It compares blocks by hash, so it reuses correct data left by an earlier IncrementalRestore. Its
// methods must not be called concurrently.
type IncrementalRestore struct {
	opt RestoreOptions
	at  ident.Point // the point that the directory fully contains; zero: none

	// skipDamage marks the blocks that the provider cannot read as lost. It is off for a failback, whose source still has them.
	skipDamage bool

	mu      sync.Mutex // guards the fields below against the concurrent reads of one call
	into    *intercept.Restoring
	done    int64 // bytes compared
	total   int64
	near    int64
	fetched int64
	lost    []LostBlocks
}

// NewIncrementalRestore returns an IncrementalRestore. It does no I/O.
func NewIncrementalRestore(opt RestoreOptions) *IncrementalRestore {
	return &IncrementalRestore{opt: opt}
}

// At returns the point that the directory contains, or zero if it contains no complete point.
func (s *IncrementalRestore) At() ident.Point { return s.at }

// Filled returns the totals since NewIncrementalRestore.
func (s *IncrementalRestore) Filled() Filled {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Filled{Point: s.at, Near: s.near, Fetched: s.fetched, Lost: s.lost}
}

// Advance updates the directory to the point h, without taking the group over. The provider must keep both h and At until
// Advance returns.
func (s *IncrementalRestore) Advance(ctx context.Context, h Head) error {
	origin, err := originOf(s.opt.Group, h.Point, h.Volumes)
	if err != nil {
		return err
	}
	return s.advance(ctx, origin)
}

// Finish takes the group over, which fences its current gateway, and turns the directory into that group at its newest
// readable point. If holder is not zero and another gateway owns the group, Finish returns rpc.ErrOwned.
//
// Before Finish is called again, whether after an error or not, the directory must no longer be a group. Its content is
// then read again.
func (s *IncrementalRestore) Finish(ctx context.Context, holder ident.UUID) (Filled, error) {
	_, origin, err := takeForRestore(ctx, s.opt, holder)
	if err != nil {
		return Filled{}, err
	}
	head := origin.Point
	if origin, err = s.readable(ctx, origin); err != nil {
		return Filled{}, err
	}
	if err := s.advance(ctx, origin); err != nil {
		return Filled{}, err
	}
	filled := s.Filled()
	if origin.Point != head {
		s.into.Diverge()
		filled.Unreadable = head
	}
	err = s.into.Finish()
	s.into, s.at = nil, ident.Point{}
	return filled, err
}

// readable returns head, or the newest readable point if the provider cannot read head.
func (s *IncrementalRestore) readable(ctx context.Context, head intercept.Origin) (intercept.Origin, error) {
	p, ok := s.opt.Provider.(headReader)
	if !ok {
		return head, nil
	}
	h, err := p.Head(ctx, s.opt.Group)
	if err != nil || h.Point != head.Point || h.Readable.Point.IsZero() { // without an answer, reading the head shows what is wrong
		return head, nil
	}
	return originOf(s.opt.Group, h.Readable.Point, h.Readable.Volumes)
}

// Close closes the files and leaves the directory as it is.
func (s *IncrementalRestore) Close() {
	if s.into != nil {
		s.into.Abort()
		s.into, s.at = nil, ident.Point{}
	}
}

func (s *IncrementalRestore) advance(ctx context.Context, o intercept.Origin) error {
	if s.at == o.Point {
		return nil
	}
	since := s.at
	s.at = ident.Point{}
	if err := s.setTarget(ctx, o); err != nil {
		return err
	}
	if s.into.Complete() == nil { // the new point has the same content
		s.at = o.Point
		return nil
	}
	err := s.compare(ctx, o, s.changed(ctx, since, o))
	if err == nil && !since.IsZero() && s.into.Complete() != nil { // the list of changes was incomplete
		err = s.compare(ctx, o, nil)
	}
	if err == nil {
		err = s.into.Complete()
	}
	if err == nil {
		s.at = o.Point
	}
	return err
}

// setTarget makes o the target of the fill, keeping the data that is already in the directory.
func (s *IncrementalRestore) setTarget(ctx context.Context, o intercept.Origin) (err error) {
	if s.into != nil {
		if err = s.into.Retarget(o); !errors.Is(err, intercept.ErrArgument) {
			return err
		}
		s.into.Abort() // a volume was added, removed or grown
		s.into = nil
	}
	s.into, err = intercept.BeginRestore(ctx, s.opt.Dir, s.opt.Intercept, o, func(done, total int64) {
		if s.opt.Report != nil {
			s.opt.Report(StepRereading, done, total)
		}
	})
	return err
}

// changed returns, for each volume of o, the ranges that may have changed between since and o. A nil result means that
// everything must be compared.
func (s *IncrementalRestore) changed(ctx context.Context, since ident.Point, o intercept.Origin) [][]target.Range {
	if since.IsZero() || s.opt.Changes == nil {
		return nil
	}
	out := make([][]target.Range, len(o.Volumes))
	for i, v := range o.Volumes {
		for off := int64(0); off < v.Size; {
			ranges, end, err := s.opt.Changes.Changes(ctx, since, o.Point, v.ID, off)
			if err != nil || end <= off {
				return nil // a full comparison finds the changes too
			}
			out[i], off = joined(out[i], ranges), end
		}
	}
	return out
}

// joinedGapBytes is the gap below which two ranges are merged, because fetching the leaves of the gap is cheaper than a
// second request.
const joinedGapBytes = 1 << 20

// joined appends ranges to out, merging those less than joinedGapBytes apart. All ranges must lie after those in out.
func joined(out, ranges []target.Range) []target.Range {
	for _, r := range ranges {
		if n := len(out); n > 0 && r.Off-(out[n-1].Off+out[n-1].Len) < joinedGapBytes {
			out[n-1].Len = r.Off + r.Len - out[n-1].Off
			continue
		}
		out = append(out, r)
	}
	return out
}

// compare copies the blocks that differ within ranges, which is indexed by volume. If ranges is nil, it compares all
// volumes in full.
func (s *IncrementalRestore) compare(ctx context.Context, o intercept.Origin, ranges [][]target.Range) error {
	if ranges == nil {
		for _, v := range o.Volumes {
			ranges = append(ranges, []target.Range{{Len: v.Size}})
		}
	}
	s.mu.Lock()
	s.done, s.total = 0, 0
	for _, l := range ranges {
		for _, r := range l {
			s.total += r.Len
		}
	}
	s.mu.Unlock()
	s.report(0) // the first blocks may take a while
	for i, v := range o.Volumes {
		if err := s.volume(ctx, o.Point, i, v, ranges[i]); err != nil {
			return fmt.Errorf("restoring volume %s from %s: %w", v.Name, o.Point, err)
		}
	}
	return nil
}

func (s *IncrementalRestore) volume(ctx context.Context, p ident.Point, i int, v intercept.OriginVolume, ranges []target.Range) (err error) {
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(readsInFlight)
	remote := &PointView{ctx, s.opt.Content, p, v.ID, v.Size}
	comparison := blockdiff.Comparison{
		Point: remote.Leaves(),
		Other: func(_ context.Context, first, count int64) ([]leaf.Leaf, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.into.Leaves(i, first, int(count))
		},
		BatchBlocks: leavesAtOnce,
		Visit: func(first int64, want, have []leaf.Leaf) error {
			for at, run := range blockdiff.Runs(want, have) {
				reads.Go(func() error { return s.copyRun(ctx, p, i, v, (first+at)*leaf.BlockSize, run) })
			}
			return nil
		},
		Skip:     func(off, end int64) int64 { return remote.holeBlocks(off, s.dataFrom(i, off, end)) },
		Progress: s.report,
	}
	for _, r := range ranges {
		if err = comparison.Run(ctx, r.Off, min(r.Off+r.Len, v.Size)); err != nil {
			break
		}
	}
	return errors.Join(reads.Wait(), err)
}

func (s *IncrementalRestore) dataFrom(i int, off, end int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.into.DataFrom(i, off, end)
}

// copyRun writes one run of blocks, whose leaves must equal want. It takes blocks from opt.Near where possible and
// otherwise from the provider. A run of zeroes needs no read.
func (s *IncrementalRestore) copyRun(ctx context.Context, p ident.Point, i int, v intercept.OriginVolume, off int64, want []leaf.Leaf) error {
	if s.opt.HashesOnly && want[0] != 0 {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.into.StoreLeaves(i, off, want)
	}
	b := make([]byte, min(int64(len(want))*leaf.BlockSize, v.Size-off))
	fetched, near := 0, 0
	if want[0] != 0 {
		if s.opt.CheckSpace != nil {
			if err := s.opt.CheckSpace(int64(len(b))); err != nil {
				return err
			}
		}
		var err error
		if fetched, err = s.readRun(ctx, p, v, off, b, want); s.skipDamage && errors.Is(err, rpc.ErrDamaged) {
			return s.copyDamagedRun(ctx, p, i, v, off, want)
		} else if err != nil {
			return err
		}
		near = len(b) - fetched
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fetched, s.near = s.fetched+int64(fetched), s.near+int64(near)
	for at := 0; ; { // the point may have blocks that its gateway had lost
		skip, n := poison.Find(v.ID, b[at:])
		if n == 0 || !s.skipDamage {
			return s.into.WriteAt(i, b, off)
		}
		s.noteLostLocked(v.Name, off+int64(at+skip), int64(n))
		at += skip + n
	}
}

// copyDamagedRun halves a run that the provider cannot read, until only the damaged blocks remain.
func (s *IncrementalRestore) copyDamagedRun(ctx context.Context, p ident.Point, i int, v intercept.OriginVolume, off int64, want []leaf.Leaf) error {
	if half := len(want) / 2; half > 0 {
		if err := s.copyRun(ctx, p, i, v, off, want[:half]); err != nil {
			return err
		}
		return s.copyRun(ctx, p, i, v, off+int64(half)*leaf.BlockSize, want[half:])
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteLostLocked(v.Name, off, min(leaf.BlockSize, v.Size-off))
	return s.into.MarkLost(i, off, want[0])
}

// noteLostLocked adds a range to the result. Volumes are filled one after another.
func (s *IncrementalRestore) noteLostLocked(volume string, off, n int64) {
	if len(s.lost) == 0 || s.lost[len(s.lost)-1].Volume != volume {
		s.lost = append(s.lost, LostBlocks{Volume: volume})
	}
	s.lost[len(s.lost)-1].Ranges.Add(off, n)
}

// readRun fills b with the content at off, and returns the number of bytes that came from the provider.
func (s *IncrementalRestore) readRun(ctx context.Context, p ident.Point, v intercept.OriginVolume, off int64, b []byte, want []leaf.Leaf) (fetched int, err error) {
	right := make([]bool, len(want))
	if s.opt.Near != nil && s.opt.Near(v.ID, b, off) {
		for j, l := range want {
			right[j] = leaf.Of(blockdiff.Block(b, j)) == l
		}
	}
	for j := 0; j < len(want); {
		end := j
		for end < len(want) && !right[end] {
			end++
		}
		if end > j {
			run := b[j*leaf.BlockSize : min(end*leaf.BlockSize, len(b))]
			if err := s.fetch(ctx, p, v, off+int64(j)*leaf.BlockSize, run, want[j:end]); err != nil {
				return fetched, err
			}
			fetched += len(run)
		}
		j = max(end, j+1)
	}
	return fetched, nil
}

// fetch reads the content at off from the provider into b, after verifying it against want.
func (s *IncrementalRestore) fetch(ctx context.Context, p ident.Point, v intercept.OriginVolume, off int64, b []byte, want []leaf.Leaf) error {
	got, err := s.opt.Content.ReadPoint(ctx, p, v.ID, off, len(b))
	if err != nil {
		return err
	}
	if err := blockdiff.Check(got, off, want); err != nil {
		return fmt.Errorf("%w: %w", intercept.ErrRestored, err)
	}
	copy(b, got)
	return nil
}

func (s *IncrementalRestore) report(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.done += n
	if s.opt.Report != nil {
		s.opt.Report(StepFilling, s.done, s.total)
	}
}
