package group

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/codec"
)

// Shared holds the resources that all groups use. Open prepares it before the first group is
// opened. Every member is safe for concurrent use.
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
	limit        settings.Limiter // the gateway's, which all groups without a limit of their own share
	limitLoaded  atomic.Bool
	codec        codec.Options
	forcing      sync.Mutex // serializes CloseNamesIfForced
	created      sync.Map   // has the ID of each configured volume that this process has created
}

// NoteNew records that this process has created a configured volume.
func (g *Shared) NoteNew(volume ident.UUID) { g.created.Store(volume, true) }

// IsNew reports whether NoteNew was called for a volume.
func (g *Shared) IsNew(volume ident.UUID) bool {
	_, isNew := g.created.Load(volume)
	return isNew
}

// Owner does for a group the things that involve other groups. The gateway implements it.
type Owner interface {
	Reopen(*Group)
	Serves(group string) bool
	CheckRestorable(ctx context.Context, home *Home, from ident.GroupID) error
	NamesInUse(except *Home) []string // of the volumes of all other groups
	VolumeAt(config.Disk) string
}

// NewShared returns the shared resources, which are not usable until Open. dropSessions ends the
// sessions of a volume and keeps hosts out until reopen is called. cloned reports whether a clone
// of the group has the name.
func NewShared(p *daemon.Process, c *cluster.Client, pins *cluster.Pinner, renewals *cluster.Renewer,
	dropSessions func(ctx context.Context, v *intercept.Volume, why string) (reopen func(), err error),
	cloned func(path *intercept.Group, name string) bool) *Shared {
	return &Shared{Proc: p, Cluster: c, Pins: pins, renewals: renewals, DropSessions: dropSessions, Cloned: cloned}
}

// Open loads the gateway's identity, access rules and reservations, and creates the pools that
// groups share.
func (g *Shared) Open() (err error) {
	if g.File, err = g.openFile(); err != nil {
		return err
	}

	if err := g.loadLimit(); err != nil {
		return err
	}

	g.GatewayID = g.File.Get().ID
	if g.Access, err = g.openAccess(); err != nil {
		return err
	}
	if err := g.CloseNamesIfForced(); err != nil {
		return err
	}
	if g.Reservations, err = openReservations(g.Proc.Files, filepath.Join(g.Proc.Config.Data, "reservations")); err != nil {
		return err
	}
	if g.codec, err = g.codecOptions(); err != nil && g.Proc.Config.Replication {
		return err
	}

	g.logs = intercept.NewPool(intercept.PoolOptions{
		LogBudget:   int64(g.Proc.Config.LogBudget),
		MemoryBytes: g.Proc.Memory.WritePath,
		Disk:        g.Proc.Disk,
	})

	g.ApplyLogBudget()
	g.shippers = replicate.NewPool(replicate.PoolOptions{MemoryBytes: g.Proc.Memory.Packaging})
	return nil
}

// ApplyLogBudget sets the budget of the write logs, whose default is lower in a pair.
func (g *Shared) ApplyLogBudget() {
	budget := g.Proc.Config.LogBudget
	if g.Proc.InPair() {
		budget = g.Proc.Config.LogBudgetInPair()
	}
	g.logs.SetLogBudget(int64(budget))
}

// OutageBytes returns the free space that the data directory needs so that hosts can rewrite all
// adopted volumes of the groups while nothing is replicated. It is 0 if they have none.
func (g *Shared) OutageBytes(groups []*Group) int64 {
	var tables int64
	for _, group := range groups {
		for _, v := range group.Path.Volumes() {
			tables += v.OutageBytes()
		}
	}
	if tables == 0 {
		return 0
	}
	used, budget := g.logs.Used()
	return tables + max(budget-used, 0) + intercept.DefaultLeaveBytes
}

// GroupDir returns the directory with the given name below DATA/groups.
func (g *Shared) GroupDir(name string) string {
	return filepath.Join(g.Proc.Config.Data, "groups", name)
}

// MakeDir durably creates a directory in the data directory.
func (g *Shared) MakeDir(dir string) error {
	if dir == g.Proc.Config.Data {
		return nil
	}
	return g.Proc.Files.MkdirAll(dir)
}

// codecOptions returns the codec options of all groups: the model, and the default sensitivity.
func (s *Shared) codecOptions() (codec.Options, error) {
	opt := codec.Options{Sensitivity: s.Proc.Config.Sensitivity, IndexBytes: int64(s.Proc.Config.IndexBytes)}
	if s.Proc.Config.Model == "" {
		return opt, nil
	}
	m, err := engine.Load(s.Proc.Config.Model)
	if err != nil {
		return opt, api.WithAdvice(fmt.Errorf("%w: %w", api.ErrInvalid, err), api.Step("create one with", "weir train --out FILE"), "or omit --model")
	}
	opt.Model = m
	return opt, nil
}

// bootFile contains the kernel's boot ID; see proc_sys_kernel(5).
const bootFile = "/proc/sys/kernel/random/boot_id"

// RecordBoot stores the current boot ID until the gateway shuts down cleanly. lostMemory reports
// that the machine went down under the previous gateway process, so that writes that were only in
// memory are lost.
func (g *Shared) RecordBoot() (lostMemory bool, err error) {
	b, err := os.ReadFile(bootFile)
	if err != nil {
		return false, fmt.Errorf("reading the boot ID: %w", err)
	}

	boot, last := strings.TrimSpace(string(b)), g.File.Get().Boot
	if boot != last {
		err = g.File.Change(func(f *GatewayFile) { f.Boot = boot })
	}

	if vfs.IsNoSpace(err) { // hosts must be able to read and discard
		g.Proc.Log.Warn("the disk is full, so a crash of this computer may not be reported at the next start", "err", err)
		return last != "", nil
	}

	g.Proc.Closers.Add("saved boot ID", func() error {
		return g.File.Change(func(f *GatewayFile) { f.Boot = "" })
	})

	return last != "" && last != boot, err
}

// WarnLostWrites warns about the volumes with cached writes, whose hosts may have lost writes if
// they kept running while this machine was down.
func (g *Group) WarnLostWrites() {
	var names []string
	for _, v := range g.Path.Volumes() {
		if v.Cached() {
			names = append(names, v.Name())
		}
	}
	if len(names) > 0 {
		g.Event("warning", "volume.lost", fmt.Sprintf("this computer crashed or lost power: the last cached writes may be missing from these volumes: %s. "+
			"Hosts that kept running do not notice: restart them, so that they check their file systems", strings.Join(names, ", ")))
	}
}

// With returns a copy of m with v stored under id. m is not modified, because others may be reading
// it.
func With[V any](m map[ident.UUID]V, id ident.UUID, v V) map[ident.UUID]V {
	out := make(map[ident.UUID]V, len(m)+1)
	maps.Copy(out, m)
	out[id] = v
	return out
}

// without returns a copy of m that has nothing under id.
func without[V any](m map[ident.UUID]V, id ident.UUID) map[ident.UUID]V {
	out := maps.Clone(m)
	delete(out, id)
	return out
}

// ForgetVolumeSettings removes the per-volume settings of a deleted volume.
func (g *Shared) ForgetVolumeSettings(id ident.UUID) error {
	return g.File.Change(func(f *GatewayFile) {
		f.Sensitivity, f.Writes, f.Modes = without(f.Sensitivity, id), without(f.Writes, id), without(f.Modes, id)
	})
}
