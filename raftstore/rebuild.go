package raftstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/internal/recovery"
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
	r, err := recovery.Open(ctx, dataDir, f, e, b, log)
	if err != nil {
		return out, err
	}
	defer r.Close()
	return r.RebuildIndex(ctx, false, report)
}
