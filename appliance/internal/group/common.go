package group

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/access"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
)

// Shared is all that a group may use beside what is its own. The gateway owns it and fills it before the first group is opened. Each
// member is safe for concurrent use, and none leads to another group.
type Shared struct {
	Proc     *daemon.Process
	Cluster  *cluster.Client
	Pins     *cluster.Pinner
	renewals *cluster.Renewer
	Owner    Owner

	DropSessions func(ctx context.Context, v *intercept.Volume, why string) (reopen func(), err error)
	Cloned       func(path *intercept.Group, name string) bool

	GatewayID    ident.UUID
	File         *Stored[GatewayFile]
	Access       *access.Table // who may attach, and who is attached
	Reservations *reservations
	logs         *intercept.Pool
	shippers     *replicate.Pool
	limit        rpc.Limit // of all groups together that have none of their own
	codec        codec.Options
}

// Owner answers for a group what takes knowledge of all groups.
type Owner interface {
	Reopen(*Group)
	Serves(group string) bool
	CheckRestorable(ctx context.Context, home *Home, from ident.GroupID) error
	VolumeAt(config.Disk) string
}

// NewShared returns the shared resources, which are not usable until Open. dropSessions ends the sessions of a volume and keeps hosts
// out until reopen is called. cloned reports whether a clone of the group has the name.
func NewShared(p *daemon.Process, c *cluster.Client, pins *cluster.Pinner, renewals *cluster.Renewer,
	dropSessions func(ctx context.Context, v *intercept.Volume, why string) (reopen func(), err error),
	cloned func(path *intercept.Group, name string) bool) *Shared {
	return &Shared{Proc: p, Cluster: c, Pins: pins, renewals: renewals, DropSessions: dropSessions, Cloned: cloned}
}

func (g *Shared) Open() (err error) {
	if g.File, err = OpenGatewayFile(g.Proc.Config.Data); err != nil {
		return err
	}
	g.GatewayID = g.File.Get().ID
	if g.Access, err = access.Open(filepath.Join(g.Proc.Config.Data, "access")); err != nil {
		return err
	}
	if g.Reservations, err = openReservations(filepath.Join(g.Proc.Config.Data, "reservations")); err != nil {
		return err
	}
	if g.codec, err = g.codecOptions(); err != nil && g.Proc.Config.Replication {
		return err
	}
	g.logs = intercept.NewPool(intercept.PoolOptions{LogBudget: int64(g.Proc.Config.LogBudget), MemoryBytes: g.Proc.Memory.WritePath})
	g.shippers = replicate.NewPool(replicate.PoolOptions{MemoryBytes: g.Proc.Memory.Packaging})
	return nil
}

func (g *Shared) GroupDir(name string) string {
	return filepath.Join(g.Proc.Config.Data, "groups", name)
}

// MakeDir makes a folder up to two levels below the data folder, durably.
func (g *Shared) MakeDir(dir string) error {
	if dir == g.Proc.Config.Data {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return errors.Join(durable.SyncFolder(filepath.Dir(dir)), durable.SyncFolder(g.Proc.Config.Data))
}

// codecOptions are those of all groups: the model and the sensitivity of volumes without their own.
func (s *Shared) codecOptions() (codec.Options, error) {
	opt := codec.Options{Sensitivity: s.Proc.Config.Sensitivity, IndexBytes: int64(s.Proc.Config.IndexBytes)}
	if s.Proc.Config.Model == "" {
		return opt, nil
	}
	m, err := engine.Load(s.Proc.Config.Model)
	if err != nil {
		return opt, api.Advise(fmt.Errorf("%w: %w", api.ErrInvalid, err), "make one with: weir train --out FILE; or leave --model away")
	}
	opt.Model = m
	return opt, nil
}
