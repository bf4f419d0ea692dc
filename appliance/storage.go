package appliance

import (
	"context"
	"log/slog"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept/vfs"
)

// Storage says how a gateway uses its data directory. The zero value is a single gateway on vfs.OS.
type Storage struct {
	// FS receives every change to the data directory, except to the files that daemon.IsLocal names. It must apply the change to
	// the operating system's file system before it returns, because many files are read from there.
	FS vfs.FS
	// InPair says that the gateway is one of a pair.
	InPair bool
}

// StartOn is like Start, with the given storage.
func StartOn(ctx context.Context, role api.Role, cfg config.Config, log *slog.Logger, storage Storage) (*System, error) {
	l := newRestartState()
	l.storage = storage
	return startWith(ctx, role, cfg, log, l)
}
