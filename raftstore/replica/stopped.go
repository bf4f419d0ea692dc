package replica

import (
	"context"
	"errors"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/scrub"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// RebuildIndex rebuilds a node's snapshot index from its store packs and from the manifests in the
// bucket, if there are any. No Set may be open on opt.Dir. Only Dir, FS, Keys and Logger of opt are
// used. report receives the bytes of packs read so far, and their total.
//
// The old index is moved to OldIndexDir once the new one is durable, so one of them survives a
// failure or a crash. If points had to be left out, the packs are also kept in OldStoreDir, which
// only the administrator removes. While that directory exists, RebuildIndex refuses to run, unless
// again says that the call is part of the same attempt.
func RebuildIndex(ctx context.Context, opt Options, pasts []index.Manifest, again bool, report func(done, of int64)) (index.Rebuilt, error) {
	opt.fill()
	return store.RebuildIndex(ctx, opt.forStore(), pasts, again, report)
}

// Rebuild is a rebuilt index that has not replaced the node's index yet.
type Rebuild = store.Rebuild

// PrepareRebuild is like RebuildIndex, but leaves it to the caller to install or discard the
// result. It also uses the packs that earlier rebuilds have kept.
func PrepareRebuild(ctx context.Context, opt Options, pasts []index.Manifest, report func(done, of int64)) (*Rebuild, error) {
	opt.fill()
	return store.PrepareRebuild(ctx, opt.forStore(), pasts, report)
}

// HasKeptPacks reports whether an earlier rebuild has kept store packs in OldStoreDir.
func HasKeptPacks(opt Options) bool {
	opt.fill()
	return store.HasKeptPacks(opt.forStore())
}

// withStore calls f with the store of a stopped node. Nothing runs in the background, and the
// bucket cannot be read.
func withStore(ctx context.Context, opt Options, f func(*store.Store) error) error {
	opt.fill()
	s := store.New(ctx, opt.forStore())
	if _, err := opt.FS.Stat(s.Path("index")); err != nil {
		return err
	}
	if err := s.Open(nil); err != nil {
		return err
	}
	return errors.Join(f(s), s.Close())
}

// IntactIndex reads the whole index of a stopped node. It returns nil if the index is missing,
// unused or damaged.
func IntactIndex(ctx context.Context, opt Options) (c *index.Contents, err error) {
	err = withStore(ctx, opt, func(s *store.Store) error {
		if err := errors.Join(s.CheckIndex(), s.IndexErr()); err != nil || s.Index.Volumes.IsUnused() {
			return err
		}

		groups, err := s.Index.Points.Groups()
		if err != nil {
			return err
		}
		if c, err = s.Index.Contents(); err != nil {
			return err
		}

		return s.CheckAgainstPacks(len(groups))
	})
	if durable.MeansDamage(err) {
		return nil, nil
	}
	return c, err
}

// Inspection selects what FindLost examines.
type Inspection = scrub.Inspection

// LostRange is a Damage with the name of its volume.
type LostRange struct {
	Damage
	VolumeName string
}

// FindLost lists the ranges that a stopped node cannot read, and marks their packs so that the node
// scrubs soon after its start.
func FindLost(ctx context.Context, opt Options, q Inspection) (lost []LostRange, r ScrubReport, err error) {
	err = withStore(ctx, opt, func(s *store.Store) (err error) {
		if r, err = scrub.Inspect(ctx, s, q); err != nil {
			return err
		}

		for _, d := range r.Damages {
			record, err := s.Index.Points.Lookup(d.Points[len(d.Points)-1])
			if err != nil {
				return err
			}
			p, err := store.NewPoint(record)
			if err != nil {
				return err
			}
			lost = append(lost, LostRange{d, p.State(d.Volume).Name})
		}

		return nil
	})
	return lost, r, err
}
