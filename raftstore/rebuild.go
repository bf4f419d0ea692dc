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
	r, err := openRemains(ctx, dataDir, f, e, b, log)
	if err != nil {
		return out, err
	}
	defer r.close()
	return r.rebuildIndex(ctx, false, report)
}

// remains is what is left of a node that does not run: its store packs, and what the bucket tells.
type remains struct {
	dir   string
	opt   replica.Options
	pasts *pasts // nil: there is no bucket
}

func openRemains(ctx context.Context, dataDir string, f consensus.FolderIdentity, e Encryption, b Bucket, log *slog.Logger) (*remains, error) {
	ring, err := openKeys(ctx, filepath.Join(dataDir, "keys"), e, log)
	if err != nil {
		return nil, err
	}
	r := &remains{dir: dataDir, opt: replica.Options{Dir: filepath.Join(dataDir, "replica"), Keys: ring, Logger: log}}
	if !b.set() {
		return r, nil
	}
	via, err := b.connect(f, nil, log)
	if err == nil {
		r.pasts, err = openPasts(ctx, via, ring, log)
	}
	return r, err
}

func (r *remains) close() {
	if r.pasts != nil {
		r.pasts.close()
	}
}

// rebuildIndex makes the index anew; see replica.RebuildIndex for again.
func (r *remains) rebuildIndex(ctx context.Context, again bool, report func(done, of int64)) (index.Rebuilt, error) {
	if r.pasts == nil {
		return replica.RebuildIndex(ctx, r.opt, nil, again, report)
	}
	out, err := replica.RebuildIndex(ctx, r.opt, r.pasts.index, again, report)
	out.Damaged = append(out.Damaged, r.pasts.silent...)
	return out, err
}
