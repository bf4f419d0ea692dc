package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/replica/internal/scrub"
	"github.com/weirstor/weir/target/ratelimit"
)

// MissingKey returns a keys.ErrKey that names the group and the key if one of the newest store
// packs is encrypted with a key that the ring does not have. It ignores damage, which Scrub
// reports.
func (s *Set) MissingKey() error { return s.store.MissingKey() }

// Scrub checks every store pack, every referenced object and the whole index of this node. It reads
// at most bytesPerSecond, or without limit if that is 0. It repairs damage from standby disks and
// other replicas, and reports the rest. Data that no point needs any more does not count as
// damaged. It then compares the standby disks with their points, and repairs them; see
// disk.Disk.Scrub.
func (s *Set) Scrub(ctx context.Context, bytesPerSecond int64) (ScrubReport, error) {
	return s.scrub(ctx, scrub.Options{BytesPerSecond: bytesPerSecond}, ScrubPosition{}, nil)
}

// ScrubPosition is how far a scrub has got. It reads the packs in the order of their numbers, and
// then the disks in that of their IDs.
type ScrubPosition struct {
	Pack  uint32     `json:"pack"`           // the last one that was read
	Disk  ident.UUID `json:"disk,omitzero"`  // the one that is being read
	Block uint64     `json:"block,omitzero"` // the next one of that disk

	DisksFailed int `json:"disks_failed,omitzero"` // among the earlier disks
}

// ScheduledScrub configures ScrubLocal. With the zero value, it reads everything without a limit.
type ScheduledScrub struct {
	Every    time.Duration // determines the rate; see ratelimit.ScrubRate
	From     ScrubPosition
	Progress func(ScrubPosition) // is called after each step; may be nil
}

// ScrubLocal is like Scrub, but downloads only the objects that are known to be damaged, or that
// the bucket does not list with their size. Downloads may cost money, and every node would download
// all objects. A resumed scrub reads the index and the damaged packs again, so it reports all
// damage in the store.
func (s *Set) ScrubLocal(ctx context.Context, q ScheduledScrub) (ScrubReport, error) {
	opt := scrub.Options{Local: true}
	if q.Every > 0 {
		opt.BytesPerSecond = ratelimit.ScrubRate(s.scrubBytes(), q.Every)
	}
	return s.scrub(ctx, opt, q.From, q.Progress)
}

// scrubBytes returns an upper bound of the bytes that ScrubLocal reads.
func (s *Set) scrubBytes() int64 {
	bytes := s.Usage().PackBytes
	for _, id := range s.Groups() {
		bytes += s.journal.Usage(id).Bytes
	}
	for _, st := range s.disks.List() {
		if p, err := s.store.Index.Points.Newest(st.Spec.Group); err == nil && p.Find(st.Spec.Volume) != nil {
			bytes += p.Find(st.Spec.Volume).Size
		}
	}
	return bytes
}

func (s *Set) scrub(ctx context.Context, opt scrub.Options, at ScrubPosition, progress func(ScrubPosition)) (ScrubReport, error) {
	if progress == nil {
		progress = func(ScrubPosition) {}
	}

	opt.After, opt.Progress = at.Pack, func(no uint32) {
		at.Pack = no
		progress(at)
	}

	r, err := s.scrubber.Scrub(ctx, opt)
	if err != nil {
		s.store.NoteDamage(err)
		return r, err
	}

	if r.JournalDamaged, err = s.journal.Scrub(ctx, ratelimit.New(opt.BytesPerSecond)); err != nil {
		return r, fmt.Errorf("scrub of the journal: %w", err)
	}

	r.DisksFailed = at.DisksFailed

	for _, st := range s.disks.List() {
		switch slices.Compare(st.Spec.ID[:], at.Disk[:]) {
		case -1:
			continue
		case 1:
			at.Disk, at.Block, at.DisksFailed = st.Spec.ID, 0, r.DisksFailed
		}

		limiter := ratelimit.New(opt.BytesPerSecond)
		var found disk.ScrubResult
		err := s.disks.With(ctx, st.Spec.ID, func(ctx context.Context, d *disk.Disk, v disk.Volume) (err error) {
			if err := d.Refill(ctx, v); err != nil {
				return err
			}
			found, err = d.Scrub(ctx, v, at.Block, func(next uint64, bytes int64) error {
				at.Block = next
				progress(at)
				return limiter.Wait(ctx, bytes)
			})
			return err
		})

		if ctx.Err() != nil {
			return r, fmt.Errorf("scrub: %w", ctx.Err())
		}

		if err != nil && !errors.Is(err, ErrNoDisk) && !errors.Is(err, context.Canceled) { // otherwise it is being detached
			s.store.Opt.Logger.Error("scrub: a standby disk could not be checked", "place", st.Spec.Place, "err", err)
			r.DisksFailed++
		} else if found.Differs {
			r.DisksFailed++
		}

		r.DisksRepaired += found.Repaired
	}

	return r, nil
}

// IndexErr returns an error if a read has found damage in the index. RebuildIndex repairs it.
func (s *Set) IndexErr() error { return s.store.IndexErr() }

// TakeDamage reports whether a read has found damage since the previous call.
func (s *Set) TakeDamage() bool { return s.store.TakeDamage() }

// Repair repairs a range of a volume from content that the caller has, for example from a gateway.
// It stores a block again if the node cannot read it at some point and the content matches the leaf
// in the index, and for a locked group also the digest. Nothing else changes. off must be a
// multiple of leaf.BlockSize, and the last block may be short. One call takes at most 4 MiB.
//
// Repair returns the number of bytes that were durably repaired, and the damage that remains in the
// range. It may run concurrently with all other methods.
func (s *Set) Repair(ctx context.Context, id ident.GroupID, v ident.VolumeID, off int64, content []byte) (int64, []Damage, error) {
	return s.scrubber.RepairFrom(ctx, id, v, off, content)
}
