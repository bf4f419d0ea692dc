package store

import (
	"context"
	"errors"
	"fmt"
	iofs "io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/replicate/chain"
)

// OldIndexDir names the directory to which RebuildIndex moves the index that it replaces.
const OldIndexDir = "index.before"

// OldStoreDir names the directory in which RebuildIndex keeps all store packs if it had to leave
// points out. Otherwise the node would delete the packs that the new index does not refer to. The
// files are hard links, and take no space while the originals exist.
const OldStoreDir = "store.before"

// RebuiltIndexDir names a rebuilt index that is durable and is about to replace the current one.
const RebuiltIndexDir = "index.made"

// newIndexDir names the directory in which an index is rebuilt.
const newIndexDir = "index.new"

// RebuildIndex implements replica.RebuildIndex, which documents the contract.
func RebuildIndex(ctx context.Context, opt Options, pasts []index.Manifest, again bool, report func(done, of int64)) (index.Rebuilt, error) {
	r := &Rebuild{opt: opt}
	if HasKeptPacks(opt) && !again {
		return r.Rebuilt, fmt.Errorf("rebuild the snapshot index: %s contains store packs that an earlier rebuild has kept: "+
			"move it elsewhere, or remove it if no point is missing", r.path(OldStoreDir))
	}
	err := r.build(ctx, pasts, report)
	if err == nil {
		err = r.Install(false)
	}
	return r.Rebuilt, err
}

// Rebuild is a rebuilt index that has not replaced the node's index yet.
type Rebuild struct {
	index.Rebuilt
	Contents *index.Contents

	opt    Options
	linked []string // see linkKeptPacks
}

// PrepareRebuild implements replica.PrepareRebuild, which documents the contract.
func PrepareRebuild(ctx context.Context, opt Options, pasts []index.Manifest, report func(done, of int64)) (_ *Rebuild, err error) {
	r := &Rebuild{opt: opt}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Discard())
		}
	}()

	if HasKeptPacks(opt) {
		if r.linked, err = linkKeptPacks(opt.FS, opt.Dir); err != nil {
			return nil, err
		}
	}

	if err := r.build(ctx, pasts, report); err != nil {
		return nil, err
	}

	db, err := index.Open(r.path(newIndexDir), index.Options{FS: opt.FS, Logger: opt.Logger})
	if err != nil {
		return nil, err
	}

	r.Contents, err = db.Contents()
	return r, errors.Join(err, db.Close())
}

func (r *Rebuild) path(name string) string { return r.opt.FS.PathJoin(r.opt.Dir, name) }

func (r *Rebuild) build(ctx context.Context, pasts []index.Manifest, report func(done, of int64)) error {
	fs := r.opt.FS
	if _, err := fs.Stat(r.path("store")); err != nil && len(pasts) == 0 {
		return fmt.Errorf("rebuild the snapshot index: no store packs: %w", err)
	}

	store, err := storepack.Open(r.path("store"), storepack.Options{FS: fs, Keys: r.opt.Keys, Logger: r.opt.Logger})
	if err != nil {
		return err
	}

	// An interrupted call may have left a partial index, or a complete one that is not in place.
	err = fs.RemoveAll(r.path(newIndexDir))
	if err == nil {
		err = replaceIndex(fs, r.opt.Dir)
	}
	if err == nil {
		err = store.SyncFound() // the new index may refer to anything in the packs
	}
	if err == nil {
		r.Rebuilt, err = index.Rebuild(ctx, r.path(newIndexDir), store, pasts, index.Options{FS: fs, Logger: r.opt.Logger}, statesOf, report)
	}
	if err = errors.Join(err, store.Close()); err != nil {
		return fmt.Errorf("rebuild the snapshot index: %w", err)
	}
	return nil
}

// Install replaces the node's index. It keeps the packs in OldStoreDir if keepPacks is set, or if
// anything was damaged or left out.
func (r *Rebuild) Install(keepPacks bool) error {
	fs, dir := r.opt.FS, r.opt.Dir
	if keepPacks || len(r.Left)+len(r.Damaged) > 0 {
		if err := keepStore(fs, dir); err != nil {
			return fmt.Errorf("rebuild the snapshot index: keep the store packs: %w", err)
		}
	}

	r.Kept, r.linked = HasKeptPacks(r.opt), nil
	err := fs.Rename(r.path(newIndexDir), r.path(RebuiltIndexDir))
	if err == nil {
		err = durable.SyncDir(fs, dir)
	}
	if err == nil {
		err = replaceIndex(fs, dir)
	}
	if err != nil {
		return fmt.Errorf("rebuild the snapshot index: %w", err)
	}
	return nil
}

// Discard undoes PrepareRebuild. It has no effect after Install.
func (r *Rebuild) Discard() error {
	err := r.opt.FS.RemoveAll(r.path(newIndexDir))
	for _, path := range r.linked {
		err = errors.Join(err, durable.Remove(r.opt.FS, path))
	}
	r.linked = nil
	return err
}

// replaceIndex moves a rebuilt index into place, if there is one. After a crash at any step, the
// next call completes the move.
func replaceIndex(fs vfs.FS, dir string) error {
	path := func(name string) string { return fs.PathJoin(dir, name) }
	if _, err := fs.Stat(path(RebuiltIndexDir)); err != nil {
		return ignoreAbsent(err)
	}

	if _, err := fs.Stat(path("index")); err == nil {
		if err := fs.RemoveAll(path(OldIndexDir)); err != nil {
			return fmt.Errorf("put the old index aside: %w", err)
		}
		if err := fs.Rename(path("index"), path(OldIndexDir)); err != nil {
			return fmt.Errorf("put the old index aside: %w", err)
		}
		if err := durable.SyncDir(fs, dir); err != nil {
			return fmt.Errorf("put the old index aside: %w", err)
		}
	}

	if err := ignoreAbsent(fs.Remove(path(indexUsed))); err != nil {
		return err
	}
	if err := fs.Rename(path(RebuiltIndexDir), path("index")); err != nil {
		return err
	}
	return durable.SyncDir(fs, dir)
}

func ignoreAbsent(err error) error {
	if errors.Is(err, iofs.ErrNotExist) {
		return nil
	}
	return err
}

// statesOf returns the state hashes of the volumes in a point's commit.
func statesOf(p *index.Point) (map[ident.VolumeID]leaf.State, error) {
	c, err := chain.DecodeCommit(p.Commit)
	if err != nil {
		return nil, err
	}
	states := map[ident.VolumeID]leaf.State{}
	for _, v := range c.Volumes {
		states[v.Volume] = v.State
	}
	return states, nil
}
