package raftstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica"
)

// RebuildIndex makes the snapshot index of a node that does not run anew from the store packs in its data folder, and from what its
// bucket tells, if it has one. The old index is kept beside it (replica.IndexBefore). report is called with the bytes of packs read
// so far and of all.
func RebuildIndex(ctx context.Context, dataDir string, e Encryption, b Bucket, log *slog.Logger, report func(done, of int64)) (out index.Rebuilt, err error) {
	f, err := consensus.ReadIdentity(dataDir)
	if err != nil {
		return out, fmt.Errorf("%s is not the folder of a provider node: %w", dataDir, err)
	}
	lock, err := consensus.LockFolder(dataDir)
	if err != nil {
		return out, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	r, err := openSource(ctx, dataDir, f, e, b, log)
	if err != nil {
		return out, err
	}
	defer r.close()
	return r.rebuildIndex(ctx, false, report)
}

// source is what is left of a node that does not run: its store packs, and what the bucket tells.
type source struct {
	dir       string
	opt       replica.Options
	manifests *manifests // nil: there is no bucket
}

func openSource(ctx context.Context, dataDir string, f consensus.FolderIdentity, e Encryption, b Bucket, log *slog.Logger) (*source, error) {
	ring, err := openKeys(ctx, filepath.Join(dataDir, "keys"), e, log)
	if err != nil {
		return nil, err
	}
	r := &source{dir: dataDir, opt: replica.Options{Dir: filepath.Join(dataDir, "replica"), Keys: ring, Logger: log}}
	if !b.set() {
		return r, nil
	}
	via, err := b.connect(f, nil, log)
	if err == nil {
		r.manifests, err = openManifests(ctx, via, ring, log)
	}
	return r, err
}

func (r *source) close() {
	if r.manifests != nil {
		r.manifests.close()
	}
}

// rebuildIndex makes the index anew; see replica.RebuildIndex for again.
func (r *source) rebuildIndex(ctx context.Context, again bool, report func(done, of int64)) (index.Rebuilt, error) {
	if r.manifests == nil {
		return replica.RebuildIndex(ctx, r.opt, nil, again, report)
	}
	out, err := replica.RebuildIndex(ctx, r.opt, r.manifests.index, again, report)
	out.Damaged = append(out.Damaged, r.manifests.unreadable...)
	return out, err
}
