package group

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
)

// Home is the part of a group that also exists while the group is closed: its name, record,
// configuration and directories.
type Home struct {
	Shared     *Shared
	Proc       *daemon.Process
	Cluster    *cluster.Client
	Name       string
	Record     *Stored[Record]
	configured config.Group
	Traffic    rpc.Traffic // counts and limits the group's connections to the cluster
	Similar    Similar     // set only while an adoption opens the group

	RestoreLoss atomic.Pointer[[]string] // see api.Group

	afterOpening  atomic.Pointer[func()]
	roundInterval atomic.Int64 // see SetRoundInterval
}

// Similar has this gateway's outdated hashes of a machine that is being adopted.
type Similar interface {
	replicate.Similar
	Close()
}

// Event publishes an event about this group.
func (g *Home) Event(level, kind, text string) { g.Proc.EventsOf(g.Name)(level, kind, text) }

// Dir returns the directory of the group's write path.
func (g *Home) Dir() string { return g.Shared.GroupDir(g.Name) }

// RestoringDir returns the directory that a restore or a failback fills.
func (g *Home) RestoringDir() string { return g.Dir() + ".restoring" }

// RecordPath returns the file of the group's record. Group main does not use it.
func (g *Home) RecordPath() string {
	return filepath.Join(g.Proc.Config.Data, RecordsDir, g.Name+".json")
}

// MigrationDir returns the directory of the group's migration.json.
func (g *Home) MigrationDir() string {
	if g.Name == api.DefaultGroup {
		return g.Proc.Config.Data
	}
	return filepath.Join(g.Proc.Config.Data, "migrations", g.Name)
}

func (g *Home) weight() int {
	return cmp.Or(g.Record.Get().Weight, g.configured.Weight, api.WeightDefault)
}

// Objective returns the recovery point objective: the one that an operator set, or else the
// configured one. Zero means none.
func (g *Home) Objective() time.Duration {
	if o := g.Record.Get().Objective; o != nil {
		return *o
	}
	return cmp.Or(time.Duration(cmp.Or(g.configured.RPO, g.Proc.Config.RPO)), g.roundObjective())
}

func (g *Home) epoch() time.Duration {
	return time.Duration(cmp.Or(g.configured.Epoch, g.Proc.Config.Epoch))
}

func (g *Home) configuredLimit() settings.Limit {
	return settings.Limit{Schedule: g.configured.Limit, Zone: g.Proc.Config.LimitZone}
}

// limitWhileClosed applies the bandwidth limit of a group that is not open, for its restore.
func (g *Home) limitWhileClosed() {
	cmp.Or(g.Record.Get().Limit, new(g.configuredLimit())).ApplyWhileClosed(&g.Traffic, &g.Shared.limit)
}

// volumeHeadroom is the space, in bytes, that volumes leave free in addition to the reserve of a
// provider on the same disk.
const volumeHeadroom = 32 << 20

// PathOptions returns the options with which the group's write path is opened.
func (g *Home) PathOptions() intercept.Options {
	var leave int64
	if g.Proc.Role == api.RoleAll { // the local store must keep working on a full disk, so that discards free space in it too
		leave = g.Proc.PackReserve() + volumeHeadroom
	}

	// Old content for deltas must not raise the alert about a full disk, nor stop the work that
	// respects the reserve.
	spare := 2 * reserve.Measure(g.Proc.Config.Data).Reserve()
	return intercept.Options{
		FS:            g.Proc.Files.FS(),
		LeaveBytes:    leave,
		SpareBytes:    spare,
		Pool:          g.Shared.logs,
		Weight:        g.weight(),
		EpochInterval: g.epoch(),
		EpochBytes:    int64(g.Proc.Config.EpochBytes),
		Logger:        g.Proc.Log.With("component", "intercept", "group", g.Name),
		OnDegraded:    g.degraded,
		Now:           g.Proc.Clock.Now,
		Cached:        func(ident.VolumeID) bool { return g.Proc.Config.Writes == config.WritesCached },
	}
}

// RecordedVolume is a volume that a group has or once had. The write path is authoritative. The
// record answers while the write path is closed, and locates the points of deleted and moved
// volumes.
type RecordedVolume struct {
	ID   ident.UUID `json:"id"`
	Name string     `json:"name"`
	Gone bool       `json:"gone,omitempty"`
}

func (v RecordedVolume) is(name string) bool { return v.Name == name || isUUID(name, v.ID) }

// goneMax is how many former volumes a group remembers, in addition to those with access rules.
const goneMax = 1024

// RecordVolumes updates the list of volumes in the group's record. A failure is only logged,
// because a full disk must not stop the group.
func (g *Group) RecordVolumes() {
	var now []RecordedVolume
	seen := make(map[ident.UUID]bool)
	for _, v := range g.Path.Volumes() {
		now, seen[v.ID().UUID] = append(now, RecordedVolume{ID: v.ID().UUID, Name: v.Name()}), true
	}

	before, most := g.Record.Get().Volumes, len(now)+goneMax
	for _, v := range before {
		if !seen[v.ID] && (len(now) < most || g.Shared.Access.Rules(v.ID).Revision > 0) {
			now, seen[v.ID] = append(now, RecordedVolume{v.ID, v.Name, true}), true
		}
	}

	if slices.Equal(now, before) {
		return
	}
	if err := g.Record.Change(func(f *Record) { f.Volumes = now }); err != nil {
		g.Proc.Log.Warn("the volumes of a group could not be saved in its record", "group", g.Name, "err", err)
	}
}

// RecordRuledVolumes fills a record that has no list of volumes yet with all volumes that have
// access rules, because the group's points may contain them. It is for a data directory whose only
// group is main.
func (g *Home) RecordRuledVolumes() {
	ruled := g.Shared.Access.Volumes()
	if len(ruled) == 0 || g.Record.Get().Volumes != nil {
		return
	}

	err := g.Record.Change(func(f *Record) {
		for _, v := range ruled {
			f.Volumes = append(f.Volumes, RecordedVolume{v.ID, v.Name, true})
		}
	})
	if err != nil {
		g.Proc.Log.Warn("the volumes of a group could not be saved in its record", "group", g.Name, "err", err)
	}
}

// recordedVolumes iterates over the IDs and names of the volumes in the group's record.
func (g *Home) recordedVolumes(yield func(ident.UUID, string) bool) {
	for _, v := range g.Record.Get().Volumes {
		if !yield(v.ID, v.Name) {
			return
		}
	}
}

// Has reports whether the group's record lists a current volume with the given name or UUID.
func (g *Home) Has(volume string) bool {
	return slices.ContainsFunc(g.Record.Get().Volumes, func(v RecordedVolume) bool { return !v.Gone && v.is(volume) })
}

// Had is like Has, but includes volumes that were deleted or moved away.
func (g *Home) Had(volume string) bool {
	return slices.ContainsFunc(g.Record.Get().Volumes, func(v RecordedVolume) bool { return v.is(volume) })
}

// degraded publishes an event when synchronous mode stops or starts being honored.
func (g *Home) degraded(on bool, why string) {
	if on {
		g.Event("warning", "group.degraded", fmt.Sprintf("group %s: flushes are acknowledged before they are committed: %s", g.Name, why))
		return
	}
	g.Event("info", "group.sync", fmt.Sprintf("group %s: flushes wait for their commit again: %s", g.Name, why))
}
