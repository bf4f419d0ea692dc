package appliance

import (
	"context"
	"log/slog"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/targetname"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/provider/node"
)

// The arguments and results of the commands that work without a running daemon.
type (
	DataKey        = node.DataKey
	IndexRebuilt   = node.IndexRebuilt
	Recovery       = node.Recovery
	Recovered      = node.Recovered
	RecoveredGroup = node.RecoveredGroup
)

// CertsDir returns the directory that holds a daemon's certificates.
func CertsDir(cfg config.Config) string { return daemon.CertsDir(cfg) }

// KeepFilesPrivate restricts all files that the process creates from now on to their owner. A
// daemon calls it once, first.
func KeepFilesPrivate() { daemon.KeepFilesPrivate() }

// PointInTarget returns the suffix that the iSCSI target name of a point or clone has after the
// name of its volume.
func PointInTarget(point string) string { return targetname.PointInTarget(point) }

// InitCluster creates in dir the certificate authority of a new cluster, and the certificate of its
// first node.
func InitCluster(dir, name string) (certs.Identity, error) { return node.InitCluster(dir, name) }

// Join exchanges a join token for a certificate, which it stores in dir. It also returns the
// addresses of the cluster's nodes. It tries the addresses in via before those in the token.
func Join(ctx context.Context, dir, token, name string, via []string) (certs.Identity, []string, error) {
	return node.Join(ctx, dir, token, name, via)
}

// Keys lists the data keys of a stopped provider, after rotating or rewrapping them if that is
// requested.
func Keys(ctx context.Context, cfg config.Config, rotate, rewrap bool, group string, log *slog.Logger) ([]DataKey, error) {
	return node.Keys(ctx, cfg, rotate, rewrap, group, log)
}

// RebuildIndex rebuilds the snapshot index of a stopped provider from its store packs and its
// bucket.
func RebuildIndex(ctx context.Context, cfg config.Config, log *slog.Logger, report func(api.Progress)) (IndexRebuilt, error) {
	return node.RebuildIndex(ctx, cfg, log, report)
}

// Recover turns a stopped provider whose cluster is lost into a cluster of one node. No other node
// of the old cluster may come back.
func Recover(ctx context.Context, cfg config.Config, how Recovery, log *slog.Logger, report func(api.Progress)) (Recovered, error) {
	return node.Recover(ctx, cfg, how, log, report)
}
