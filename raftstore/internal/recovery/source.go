package recovery

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/internal/cloud"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/replica"
)

// Source is the data that a stopped node is recovered from: its store packs and the manifests in
// the bucket.
type Source struct {
	opt       replica.Options
	manifests *manifests // empty if there is no bucket
}

// Open opens the key ring in dataDir, and reads the manifests if b is enabled. The caller must hold
// the lock of dataDir. withHeld includes the manifests from before a recovery that has dropped
// points.
func Open(ctx context.Context, dataDir string, f consensus.DirIdentity, e store.Encryption, b cloud.Config, withHeld bool, log *slog.Logger) (*Source, error) {
	ring, err := store.OpenKeys(ctx, filepath.Join(dataDir, "keys"), e, log)
	if err != nil {
		return nil, err
	}
	return OpenWith(ctx, replica.Options{
		Dir:    filepath.Join(dataDir, "replica"),
		Keys:   ring,
		Logger: log,
	}, f, b, withHeld)
}

// OpenWith is like Open for a caller that has opened the key ring.
func OpenWith(ctx context.Context, opt replica.Options, f consensus.DirIdentity, b cloud.Config, withHeld bool) (*Source, error) {
	r := &Source{opt: opt, manifests: &manifests{}}
	if !b.Enabled() {
		return r, nil
	}
	via, err := b.Connect(f, nil, opt.Logger)
	if err == nil {
		// The replica's directory may be lost, but the data directory around it exists.
		r.manifests, err = openManifests(ctx, via, filepath.Dir(opt.Dir), opt.Keys, withHeld, opt.Logger)
	}
	return r, err
}

// States returns one State for each group that the bucket has a readable manifest of.
func (r *Source) States() []*meta.State { return r.manifests.states }

// Close releases the manifests.
func (r *Source) Close() { r.manifests.close() }

// Result describes the index that a rebuild or a recovery has left.
type Result struct {
	index.Rebuilt
	Lost        []replica.LostRange // ranges of kept points that the node cannot read
	LostOmitted int                 // further such ranges
	Held        string              // the directory in the bucket that preserves the old manifests, if this call has written it
}

// RebuildIndex rebuilds the index. See replica.RebuildIndex for the parameter again. If it leaves
// out points of a manifest, it preserves the manifests and their objects, which the node would
// otherwise delete.
func (r *Source) RebuildIndex(ctx context.Context, again bool, report func(done, of int64)) (out Result, err error) {
	if out.Rebuilt, err = replica.RebuildIndex(ctx, r.opt, r.manifests.index, again, report); err != nil {
		return out, err
	}
	objects := newObjectTable(r.manifests.states)
	if slices.ContainsFunc(out.Left, func(p index.SkippedPoint) bool { return r.manifests.retain(p.Point) }) {
		if out.Held, err = r.hold(ctx, objects.last); err != nil {
			return out, err
		}
	}
	err = r.findLost(ctx, objects, replica.Inspection{Packs: out.DamagedPacks}, &out)
	return out, err
}

// hold preserves the manifests and the objects up to the number last, and returns the hold's
// directory.
func (r *Source) hold(ctx context.Context, last uint32) (string, error) {
	hold := bucket.Hold{Bucket: r.manifests.bucket}
	if err := hold.Begin(ctx, last); err != nil {
		return "", fmt.Errorf("preserving the bucket's manifests: %w", err)
	}
	r.opt.Logger.Warn("the bucket keeps the objects of the omitted recovery points until this directory is deleted from it", "directory", hold.Dir())
	return hold.Dir(), nil
}

// findLost adds the damage that the installed index is affected by to out.
func (r *Source) findLost(ctx context.Context, objects *objectTable, q replica.Inspection, out *Result) error {
	out.Damaged = slices.AppendSeq(out.Damaged, maps.Values(r.manifests.unreadable))
	if q.LostObjects = objects.lost(r.manifests.sizes); !q.AllPacks && len(q.Packs)+len(q.LostObjects) == 0 {
		return nil
	}
	lost, report, err := replica.FindLost(ctx, r.opt, q)
	out.Lost, out.LostOmitted, out.Packs, out.Bytes = lost, report.Omitted, report.Packs, report.Bytes
	return err
}
