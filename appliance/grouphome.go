package appliance

import (
	"cmp"
	"errors"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/rpc"
)

// groupHome is what a group has also while it is closed: name, record, settings, and where its files lie.
type groupHome struct {
	shared     *common
	proc       *process
	cluster    *cluster
	name       string
	record     *record[groupFile]
	configured config.Group
	traffic    rpc.Traffic // of its connections to the cluster
}

// event tells operators of something that concerns this group.
func (g *groupHome) event(level, kind, text string) { g.proc.eventsOf(g.name)(level, kind, text) }

func (g *groupHome) folder() string { return g.shared.groupFolder(g.name) }

// restoringFolder is the one that a restore or a failback fills.
func (g *groupHome) restoringFolder() string { return g.folder() + ".restoring" }

func (g *groupHome) recordPath() string {
	return filepath.Join(g.proc.cfg.Data, recordsFolder, g.name+".json")
}

func (g *groupHome) migrationFolder() string {
	if g.name == api.DefaultGroup {
		return g.proc.cfg.Data
	}
	return filepath.Join(g.proc.cfg.Data, "migrations", g.name)
}

func (g *groupHome) weight() int {
	return cmp.Or(g.record.get().Weight, g.configured.Weight, api.WeightDefault)
}

// objective is the recovery point objective in force: the one that was set, or else the configured one; 0 is none.
func (g *groupHome) objective() time.Duration {
	if o := g.record.get().Objective; o != nil {
		return *o
	}
	return time.Duration(cmp.Or(g.configured.RPO, g.proc.cfg.RPO))
}

func (g *groupHome) epoch() time.Duration {
	return time.Duration(cmp.Or(g.configured.Epoch, g.proc.cfg.Epoch))
}

func (g *groupHome) configuredLimit() keptLimit {
	return keptLimit{cmp.Or(g.configured.Limit, g.proc.cfg.Limit), g.proc.cfg.LimitZone, g.configured.Limit == ""}
}

// volumesLeave is what volumes leave free beside the reserve of a provider on the same disk, bytes.
const volumesLeave = 32 << 20

func (g *groupHome) pathOptions() intercept.Options {
	var leave int64
	if g.proc.role == api.RoleAll { // its store, on the same disk, goes on when volumes have filled it: what hosts discard makes room there too
		leave = raftstore.Reserve(g.proc.cfg.Data, packReserve) + volumesLeave
	}
	return intercept.Options{
		LeaveBytes: leave,
		Pool:       g.shared.logs, Weight: g.weight(), EpochInterval: g.epoch(), EpochBytes: int64(g.proc.cfg.EpochBytes),
		Logger: g.proc.log.With("room", "intercept", "group", g.name), OnDegraded: g.degraded, Now: g.proc.clock.Now,
		Cached: func(ident.VolumeID) bool { return g.proc.cfg.Writes == config.WritesCached },
	}
}

// openPath opens the group's folder, or makes it at the first start.
func (g *groupHome) openPath() (*intercept.Group, error) {
	dir, opt := g.folder(), g.pathOptions()
	there, err := exists(filepath.Join(dir, "checkpoint"))
	if err != nil {
		return nil, err
	}
	var path *intercept.Group
	if there {
		path, err = intercept.Open(dir, opt)
	} else if err = g.shared.makeFolder(filepath.Dir(dir)); err == nil {
		path, err = intercept.Create(dir, opt)
	}
	if errors.As(err, new(*intercept.DamageError)) {
		err = api.Advise(err, "bring back what is missing or damaged; or move the folder %s away and start again: weir group restore then "+
			"fetches what the cluster holds, and what was not committed is in the folder alone", dir)
	}
	return path, err
}
