package node

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore"
)

// encryption turns the settings into those of a node.
func encryption(e config.Encryption) raftstore.Encryption {
	return raftstore.Encryption{KeyFile: e.KeyFile, Command: e.Command, OlderKeyFiles: e.Older.KeyFiles,
		OlderCommand: e.Older.Command, Off: !bool(e.NewPacks)}
}

// DataKey is a key of a provider's ring, for people.
type DataKey struct {
	Group   string    `json:"group"`
	Key     string    `json:"key"`
	Created time.Time `json:"created"`
	Active  bool      `json:"active"` // new packs are encrypted with it
	Wrapped string    `json:"wrapped_by"`
}

// Keys looks after the data keys of a provider whose daemon does not run: rotate gives each group, or the one named, a
// new data key; rewrap wraps all anew with what is configured. It returns the keys as they are then.
func Keys(ctx context.Context, cfg config.Config, rotate, rewrap bool, group string, log *slog.Logger) ([]DataKey, error) {
	var only ident.GroupID
	if group != "" {
		u, err := ident.ParseUUID(group)
		if err != nil {
			return nil, fmt.Errorf("%w: group %q: %w", api.ErrInvalid, group, err)
		}
		only = ident.GroupID{UUID: u}
	}
	ring, err := raftstore.OpenKeyRing(ctx, filepath.Join(cfg.Data, "provider"), encryption(cfg.Encryption), rewrap, log)
	if err != nil {
		return nil, err
	}
	defer ring.Close()
	if rotate {
		if err := ring.RotateAll(ctx, only); err != nil {
			return nil, err
		}
	}
	var out []DataKey
	for _, k := range ring.List() {
		if only.IsZero() || k.Group == only {
			out = append(out, DataKey{Group: k.Group.String(), Key: k.ID.String(), Created: k.Created, Active: k.Active, Wrapped: k.Wrapped})
		}
	}
	return out, nil
}
