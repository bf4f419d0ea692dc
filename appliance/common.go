package appliance

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/appliance/access"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
)

// common is all that a group may use beside what is its own. The gateway owns it and fills it before the first group is opened. Each
// member is safe for concurrent use, and none leads to another group.
type common struct {
	proc     *process
	cluster  *cluster
	pins     *pins
	renewals *renewals
	owner    groupOwner

	dropSessions func(ctx context.Context, v *intercept.Volume, why string) (reopen func(), err error)
	cloned       func(path *intercept.Group, name string) bool

	gatewayID    ident.UUID
	file         *record[gatewayFile]
	access       *access.Table // who may attach, and who is attached
	reservations *reservations
	logs         *intercept.Pool
	shippers     *replicate.Pool
	limit        rpc.Limit // of all groups together that have none of their own
	codec        codec.Options
}

// groupOwner answers for a group what takes knowledge of all groups.
type groupOwner interface {
	reopen(*group)
	serves(group string) bool
	fits(ctx context.Context, home *groupHome, from ident.GroupID) error
	volumeAt(config.Disk) string
}

// newCommon returns the shared resources, which are not usable until Open. dropSessions ends the sessions of a volume and keeps hosts
// out until reopen is called. cloned reports whether a clone of the group has the name.
func newCommon(p *process, c *cluster, pins *pins, renewals *renewals,
	dropSessions func(ctx context.Context, v *intercept.Volume, why string) (reopen func(), err error),
	cloned func(path *intercept.Group, name string) bool) *common {
	return &common{proc: p, cluster: c, pins: pins, renewals: renewals, dropSessions: dropSessions, cloned: cloned}
}

func (g *common) open() (err error) {
	if g.file, err = openGatewayFile(g.proc.cfg.Data); err != nil {
		return err
	}
	g.gatewayID = g.file.get().ID
	if g.access, err = access.Open(filepath.Join(g.proc.cfg.Data, "access")); err != nil {
		return err
	}
	if g.reservations, err = openReservations(filepath.Join(g.proc.cfg.Data, "reservations")); err != nil {
		return err
	}
	if g.codec, err = g.codecOptions(); err != nil && g.proc.cfg.Replication {
		return err
	}
	g.logs = intercept.NewPool(intercept.PoolOptions{LogBudget: int64(g.proc.cfg.LogBudget), MemoryBytes: g.proc.memory.writePath})
	g.shippers = replicate.NewPool(replicate.PoolOptions{MemoryBytes: g.proc.memory.packaging})
	return nil
}

func (g *common) groupFolder(name string) string {
	return filepath.Join(g.proc.cfg.Data, "groups", name)
}

// makeFolder makes a folder up to two levels below the data folder, durably.
func (g *common) makeFolder(dir string) error {
	if dir == g.proc.cfg.Data {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return errors.Join(durable.SyncFolder(filepath.Dir(dir)), durable.SyncFolder(g.proc.cfg.Data))
}
