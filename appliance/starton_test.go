package appliance

import (
	"context"
	"log/slog"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// StartOn is like Start, with the given storage.
func StartOn(ctx context.Context, role api.Role, cfg config.Config, log *slog.Logger, storage Storage) (*System, error) {
	l := newRestartState()
	l.storage = storage
	return startWith(ctx, role, cfg, log, l)
}
