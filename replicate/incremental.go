package replicate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// IncrementalRestore copies successive points of a group into a local directory while another
// gateway still serves the group, and finally takes the group over. It compares blocks by hash, so
// it reuses correct data left by an earlier IncrementalRestore. Its methods must not be called
// concurrently.
type IncrementalRestore struct {
	opt RestoreOptions
	at  ident.Point // the point that the directory fully contains; zero: none

	// skipDamage marks the blocks that the provider cannot read as lost. It is off for a failback,
	// whose source still has them.
	skipDamage bool

	near, fetched int64 // as in Filled

	mu     sync.Mutex // guards the fields below against the concurrent writes of one call
	into   *intercept.Restoring
	lost   []LostBlocks
	failed bool // a write or a sync has failed, so the directory must be read again
}

// NewIncrementalRestore returns an IncrementalRestore. It does no I/O.
func NewIncrementalRestore(opt RestoreOptions) *IncrementalRestore {
	return &IncrementalRestore{opt: opt}
}

// At returns the point that the directory contains, or zero if it contains no complete point.
func (s *IncrementalRestore) At() ident.Point { return s.at }

// Filled returns the totals since NewIncrementalRestore.
func (s *IncrementalRestore) Filled() Filled {
	return Filled{Point: s.at, Near: s.near, Fetched: s.fetched, Lost: s.lost}
}

// Advance updates the directory to the point h, without taking the group over. The provider must
// keep both h and At until Advance returns. It ignores the volumes that are in their first sync.
func (s *IncrementalRestore) Advance(ctx context.Context, h Head) error {
	if h.Point.IsZero() {
		return fmt.Errorf("%w: %s", ErrEmpty, s.opt.Group)
	}

	start, err := startAt(h.Point, RetainedPoint{h.Point, h.Volumes})
	if err != nil {
		return err
	}
	if err := s.advance(ctx, start.origin()); err != nil || s.opt.InPlace.Over == nil {
		return err
	}

	err = s.into.Keep(func(o intercept.Origin) error {
		err := s.opt.Keep(o)
		if err == nil {
			s.opt.InPlace.Kept = o.Point
		}
		return err
	})
	if err != nil {
		s.Close()
	}
	return err
}

// AcceptLoss sets RestoreOptions.LossAccepted.
func (s *IncrementalRestore) AcceptLoss(head ident.Point) { s.opt.LossAccepted = head }

// Finish takes the group over, which fences its current gateway, and turns the directory into that
// group at its newest point. If holder is not zero and another gateway owns the group, Finish
// returns rpc.ErrOwned.
//
// Before Finish is called again, whether after an error or not, the directory must no longer be a
// group. Its content is then read again.
func (s *IncrementalRestore) Finish(ctx context.Context, holder ident.UUID) (Filled, error) {
	start, err := takeForRestore(ctx, s.opt, holder)
	if err != nil {
		return Filled{}, err
	}
	if err := s.advance(ctx, start.origin()); err != nil {
		return Filled{}, err
	}

	leftOut := slices.DeleteFunc(slices.Clone(start.partial), s.stays)
	restartsFirstSync := len(leftOut) < len(start.partial) // the provider's part of the volume must be replaced
	if start.point != start.head || restartsFirstSync {
		s.into.Diverge()
	}

	start.partial = leftOut
	filled := s.Filled()
	start.noteLoss(&filled)
	err = s.into.Finish()
	s.into, s.at = nil, ident.Point{}
	return filled, err
}

// stays reports whether a restore in place keeps the outdated group's copy of a volume that is in
// its first sync.
func (s *IncrementalRestore) stays(partial chain.VolumeState) bool {
	over := s.opt.InPlace.Over
	return over != nil && slices.ContainsFunc(over.Volumes(), func(v *intercept.Volume) bool {
		_, unfinished := v.FirstSync()
		return unfinished && v.ID() == partial.Volume
	})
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

	// An equal state hash proves that the directory has the point's content, unless it is unkeyed.
	unkeyed := slices.ContainsFunc(o.Volumes, func(v intercept.OriginVolume) bool { return !v.Scheme.Keyed() })
	conclusive := !unkeyed || s.opt.HashesOnly
	if conclusive && s.into.Complete() == nil {
		s.reached(o.Point)
		return nil
	}

	err := s.fill(ctx, o, since)
	if err == nil && !since.IsZero() && s.into.Complete() != nil { // the list of changes was incomplete
		err = s.fill(ctx, o, ident.Point{})
	}
	if err == nil {
		err = s.into.Complete()
	}
	if err == nil {
		s.reached(o.Point)
	}
	return err
}

// reached records that the directory contains a point.
func (s *IncrementalRestore) reached(p ident.Point) {
	s.at = p
	if s.opt.InPlace.Over != nil && s.near == 0 {
		s.near = max(0, s.into.DataBytes()-s.fetched)
	}
}

// setTarget makes o the target of the fill, keeping the data that is already in the directory.
func (s *IncrementalRestore) setTarget(ctx context.Context, o intercept.Origin) (err error) {
	if s.failed {
		s.Close()
		s.failed = false
	}

	if s.into != nil {
		if err = s.into.Retarget(ctx, o); !errors.Is(err, intercept.ErrArgument) {
			s.failed = err != nil
			return err
		}
		s.into.Abort() // a volume was added, removed or grown
		s.into = nil
	}

	begin := intercept.BeginRestore
	if s.opt.InPlace.Over != nil {
		begin = s.opt.InPlace.BeginRestore
	}

	s.into, err = begin(ctx, s.opt.Dir, s.opt.Intercept, o, func(done, total int64) {
		if s.opt.Report != nil {
			s.opt.Report(StepRereading, done, total)
		}
	})
	return err
}

// fill copies the blocks that differ from o. Unless since is zero, it compares only those that have
// changed since that point. The caller checks the state hashes, which the directory computes
// itself.
func (s *IncrementalRestore) fill(ctx context.Context, o intercept.Origin, since ident.Point) error {
	var done, total int64
	progress := func(n int64) {
		if done += n; s.opt.Report != nil {
			s.opt.Report(StepFilling, done, total)
		}
	}

	sources, changes := make([]*blocksync.Source, len(o.Volumes)), make([]*blocksync.Changes, len(o.Volumes))
	for i, v := range o.Volumes {
		sources[i] = s.opt.Content.Source(o.Point, chain.VolumeState{
			Volume: v.ID,
			Size:   v.Size,
			State:  v.State,
			Scheme: v.Scheme,
		}, nearVolume{s.opt.Near, v.ID})
	}

	if !since.IsZero() {
		changes = blocksync.ChangesOfEach(ctx, sources, rpc.FromPoint(since))
	}

	for i, v := range o.Volumes {
		if changes[i] != nil {
			total += changes[i].Bytes
		} else {
			total += v.Size
		}
	}

	progress(0) // the first blocks may take a while

	for i, v := range o.Volumes {
		var err error
		if dst := s.destination(i, v, progress); s.opt.HashesOnly {
			err = s.copyLeaves(ctx, sources[i], s.similarTo(v, dst), i, dst)
		} else {
			err = sources[i].Sync(ctx, dst, changes[i])
		}

		fetched, near := sources[i].Totals()
		s.fetched, s.near = s.fetched+fetched, s.near+near
		if err != nil && !errors.Is(err, blocksync.ErrMismatch) {
			return fmt.Errorf("restoring volume %s from recovery point %d: %w", v.Name, o.Point.End, err)
		}

		if err := s.into.Sync(i); err != nil {
			s.failed = true
			return err
		}
	}

	return nil
}

// nearVolume is one volume of RestoreOptions.Near.
type nearVolume struct {
	read func(v ident.VolumeID, p []byte, off int64) bool
	id   ident.VolumeID
}

func (v nearVolume) ReadAt(p []byte, off int64) error {
	if v.read == nil || !v.read(v.id, p, off) {
		return target.ErrIO
	}
	return nil
}

// destination returns volume number i of the directory.
func (s *IncrementalRestore) destination(i int, v intercept.OriginVolume, progress func(n int64)) blocksync.Destination {
	dst := blocksync.Destination{
		Size:     v.Size,
		Progress: progress,
		Write:    func(off, n int64, data []byte) error { return s.write(i, v, off, n, data) },
		DataFrom: func(off, end int64) int64 {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.into.DataFrom(i, off, end)
		},
		Read: func(p []byte, off int64) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			err := s.into.ReadAt(i, p, off)
			s.failed = s.failed || err != nil // a restore in place writes before it reads
			return err
		},
		Leaves: func(_ context.Context, first, count int64) ([]leaf.Leaf, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.into.Leaves(i, first, int(count))
		},
	}

	if s.skipDamage {
		dst.Lost = func(block target.Range, want leaf.Leaf) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.noteLostLocked(v.Name, block.Off, block.Len)
			return s.into.MarkLost(i, block.Off, want)
		}
	}

	return dst
}

func (s *IncrementalRestore) write(i int, v intercept.OriginVolume, off, n int64, data []byte) error {
	needsSpace := data != nil || s.opt.InPlace.Over != nil
	if data == nil {
		data = make([]byte, n)
	}

	if needsSpace && s.opt.CheckSpace != nil {
		if err := s.opt.CheckSpace(n); err != nil {
			return err
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	for at := 0; ; { // the point may have blocks that its gateway had lost
		skip, length := poison.Find(v.ID, data[at:])
		if length == 0 || !s.skipDamage {
			err := s.into.WriteAt(i, data, off)
			s.failed = s.failed || err != nil
			return err
		}
		s.noteLostLocked(v.Name, off+int64(at+skip), int64(length))
		at += skip + length
	}
}

// noteLostLocked adds a range to the result. Volumes are filled one after another.
func (s *IncrementalRestore) noteLostLocked(volume string, off, n int64) {
	if len(s.lost) == 0 || s.lost[len(s.lost)-1].Volume != volume {
		s.lost = append(s.lost, LostBlocks{Volume: volume})
	}
	s.lost[len(s.lost)-1].Ranges.Add(off, n)
}
