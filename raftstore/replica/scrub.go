package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// RebuildIndex rebuilds a node's snapshot index from its store packs and from the manifests in the bucket, if there are any. No
// Set may be open on opt.Dir. Only Dir, FS, Keys and Logger of opt are used. report receives the bytes of packs read so far, and
// their total.
//
// The old index is moved to OldIndexDir once the new one is durable, so one of them survives a failure or a crash. If points had
// to be left out, the packs are also kept in OldStoreDir, which only the administrator removes. While that directory exists,
// RebuildIndex refuses to run, unless again says that the call is part of the same attempt.
func RebuildIndex(ctx context.Context, opt Options, pasts []index.Manifest, again bool, report func(done, of int64)) (index.Rebuilt, error) {
	opt.fill()
	return store.RebuildIndex(ctx, opt.forStore(), pasts, again, report)
}

// MissingKey returns a keys.ErrKey that names the group and the key if one of the newest store packs is encrypted with a key that
// the ring does not have. It ignores damage, which Scrub reports.
func (s *Set) MissingKey() error { return s.store.MissingKey() }

// Scrub checks every store pack, every referenced object and the whole index of this node. It reads at most bytesPerSecond, or
// without limit if that is 0. It repairs damage from standby disks and other replicas, and reports the rest. Data that no point needs
// any more does not count as damaged. It then compares the standby disks with their points, and repairs them; see disk.Disk.Scrub.
func (s *Set) Scrub(ctx context.Context, bytesPerSecond int64) (ScrubReport, error) {
	return s.scrub(ctx, bytesPerSecond, false)
}

// ScrubLocal is like Scrub, but assumes that the objects in the bucket are intact, unless damage is known. Downloads may cost
// money, and every node would download all objects.
func (s *Set) ScrubLocal(ctx context.Context, bytesPerSecond int64) (ScrubReport, error) {
	return s.scrub(ctx, bytesPerSecond, true)
}

func (s *Set) scrub(ctx context.Context, bytesPerSecond int64, local bool) (ScrubReport, error) {
	r, err := s.scrubber.Scrub(ctx, bytesPerSecond, local)
	if err != nil {
		s.store.NoteDamage(err)
		return r, err
	}
	for _, st := range s.disks.List() {
		var found disk.ScrubResult
		err := s.disks.With(ctx, st.Spec.ID, func(ctx context.Context, d *disk.Disk, v disk.Volume) (err error) {
			if err = d.Refill(ctx, v); err == nil {
				found, err = d.Scrub(ctx, v, bytesPerSecond)
			}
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

// Repair repairs a range of a volume from content that the caller has, for example from a gateway. It stores a block again if the
// node cannot read it at some point and the content matches the leaf in the index. Nothing else changes. off must be a multiple
// of leaf.BlockSize, and the last block may be short. One call takes at most 4 MiB.
//
// Repair returns the number of bytes that were durably repaired, and the damage that remains in the range. It may run concurrently
// with all other methods.
func (s *Set) Repair(ctx context.Context, id ident.GroupID, v ident.VolumeID, off int64, content []byte) (int64, []Damage, error) {
	return s.scrubber.RepairFrom(ctx, id, v, off, content)
}
