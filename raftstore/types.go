package raftstore

import (
	"context"
	"log/slog"

	"github.com/weirstor/weir/raftstore/internal/clones"
	"github.com/weirstor/weir/raftstore/internal/cloud"
	"github.com/weirstor/weir/raftstore/internal/dedup"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/port"
)

// Types of the fields of Options.
type (
	// Bucket configures the S3 bucket in which the nodes of a cluster keep their store packs.
	Bucket = cloud.Config
	// Encryption configures how a node encrypts its packs at rest.
	Encryption = store.Encryption
	// DedupScope says which groups may deduplicate against the content of which others.
	DedupScope = dedup.Scope
	// Clones serves writable clones of points at this node.
	Clones = clones.Server
	// CloneAccess is implemented by Clones that enforce the access rules of their volumes.
	CloneAccess = clones.AccessSetter
	// Audit is the audit log of a node.
	Audit = port.Audit
	// Change is an entry of the audit log.
	Change = port.Change
)

// The values of DedupScope.
const (
	DedupCluster = dedup.ScopeCluster // all groups of all gateways; the default
	DedupGateway = dedup.ScopeGateway // groups of the same gateway
	DedupOff     = dedup.ScopeOff
)

// Types of results.
type (
	// StoreUsage describes the packs in a node's data directory.
	StoreUsage = store.Usage
	// BucketUse describes a node's use of its bucket.
	BucketUse = store.BucketUse
	// KeyRing is the key ring of a stopped node.
	KeyRing = store.KeyRing
)

// OpenKeyRing opens the key ring in a stopped node's data directory, and locks the directory until
// Close. With rewrap, every data key is wrapped again. It returns keys.ErrKey if a key cannot be
// unwrapped, and fs.ErrNotExist if the directory is not a node's.
func OpenKeyRing(ctx context.Context, dataDir string, e Encryption, rewrap bool, log *slog.Logger) (*KeyRing, error) {
	return store.OpenKeyRing(ctx, dataDir, e, rewrap, log)
}

// BucketAdvice returns the remedy for an error from Node.BucketErr.
func BucketAdvice(err error) string { return cloud.Advice(err) }
