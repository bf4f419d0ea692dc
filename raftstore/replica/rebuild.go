package replica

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

// IndexBefore is the folder, beside the index, to which RebuildIndex moves the one that it replaces.
const IndexBefore = "index.before"

// StoreBefore is the folder, beside the store packs, where RebuildIndex keeps all of them when it has left points out: a node
// that starts deletes the packs that its index has no use for. They are links, and cost no space as long as the packs are there.
const StoreBefore = "store.before"

// indexMade is an index that was made anew, is durable, and is to take the place of the one that is there.
const indexMade = "index.made"

// RebuildIndex makes the snapshot index of a node anew from its store packs and from what a bucket tells, if there is one; no Set may be
// open on opt.Dir. The index that was there is moved to IndexBefore, once the new one is durable: after a call that fails, or is cut
// off, the one or the other is there. When points are left out the packs are kept in StoreBefore too; nothing but who looks after the
// node removes that, and a call refuses to go on beside it unless again says that it is of the same attempt. Dir, FS, Keys and Logger
// of opt count. report is called with the bytes of packs read so far and of all.
func RebuildIndex(ctx context.Context, opt Options, pasts []index.Past, again bool, report func(done, of int64)) (index.Rebuilt, error) {
	opt.fill()
	fs := opt.FS
	path := func(name string) string { return fs.PathJoin(opt.Dir, name) }
	if _, err := fs.Stat(path("store")); err != nil && len(pasts) == 0 {
		return index.Rebuilt{}, fmt.Errorf("rebuild the snapshot index: no store packs: %w", err)
	}
	_, err := fs.Stat(path(StoreBefore))
	kept := err == nil
	if kept && !again {
		return index.Rebuilt{}, fmt.Errorf("rebuild the snapshot index: %s contains store packs that an earlier rebuild has kept: "+
			"move it elsewhere, or remove it if nothing in it is missed", path(StoreBefore))
	}
	store, err := storepack.Open(path("store"), storepack.Options{FS: fs, Keys: opt.Keys, Logger: opt.Logger})
	if err != nil {
		return index.Rebuilt{}, err
	}
	err = errors.Join(fs.RemoveAll(path("index.new")), replaceIndex(fs, opt.Dir)) // what a call that was cut off has left
	if err == nil {
		err = store.SyncFound() // the new index will refer to whatever they have
	}
	var out index.Rebuilt
	if err == nil {
		out, err = index.Rebuild(ctx, path("index.new"), store, pasts, index.Options{FS: fs, Logger: opt.Logger}, statesOf, report)
	}
	if err = errors.Join(err, store.Close()); err != nil {
		return out, fmt.Errorf("rebuild the snapshot index: %w", err)
	}
	if len(out.Left)+len(out.Damaged) > 0 {
		if err := keepStore(fs, opt.Dir); err != nil {
			return out, fmt.Errorf("rebuild the snapshot index: keep the store packs: %w", err)
		}
		kept = true
	}
	out.Kept = kept
	err = fs.Rename(path("index.new"), path(indexMade))
	if err == nil {
		err = durable.SyncDir(fs, opt.Dir)
	}
	if err == nil {
		err = replaceIndex(fs, opt.Dir)
	}
	if err != nil {
		return out, fmt.Errorf("rebuild the snapshot index: %w", err)
	}
	return out, nil
}

// replaceIndex puts an index that was made anew in its place, if there is one. A crash at any step leaves it to the next call.
func replaceIndex(fs vfs.FS, dir string) error {
	path := func(name string) string { return fs.PathJoin(dir, name) }
	if _, err := fs.Stat(path(indexMade)); err != nil {
		return ignoreAbsent(err)
	}
	if _, err := fs.Stat(path("index")); err == nil {
		if err := errors.Join(fs.RemoveAll(path(IndexBefore)), fs.Rename(path("index"), path(IndexBefore)), durable.SyncDir(fs, dir)); err != nil {
			return fmt.Errorf("put the old index aside: %w", err)
		}
	}
	if err := errors.Join(ignoreAbsent(fs.Remove(path(indexUsed))), fs.Rename(path(indexMade), path("index"))); err != nil {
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

// keepStore links all store packs of the folder dir into StoreBefore. They are there on return, also after a crash.
func keepStore(fs vfs.FS, dir string) error {
	from, made, to := fs.PathJoin(dir, "store"), fs.PathJoin(dir, "store.new"), fs.PathJoin(dir, StoreBefore)
	names, err := fs.List(from)
	if err == nil {
		err = fs.RemoveAll(made) // of a call that was cut off
	}
	if err == nil {
		err = durable.MkdirAll(fs, made)
	}
	for _, name := range names {
		if err != nil {
			return err
		}
		err = fs.Link(fs.PathJoin(from, name), fs.PathJoin(made, name))
	}
	if err == nil {
		err = durable.SyncDir(fs, made)
	}
	if err == nil {
		err = numberAside(fs, to)
	}
	if err == nil {
		err = fs.Rename(made, to)
	}
	if err != nil {
		return err
	}
	return durable.SyncDir(fs, dir)
}

// numberAside renames a folder, if it is there, to the first name with a number that is free: what an earlier attempt has kept may be
// all that there is of some points.
func numberAside(fs vfs.FS, folder string) error {
	if _, err := fs.Stat(folder); err != nil {
		return ignoreAbsent(err)
	}
	for i := 2; ; i++ {
		name := fmt.Sprintf("%s.%d", folder, i)
		if _, err := fs.Stat(name); err != nil {
			return errors.Join(ignoreAbsent(err), fs.Rename(folder, name))
		}
	}
}

// statesOf returns what the commit of a point says of its volumes.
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
