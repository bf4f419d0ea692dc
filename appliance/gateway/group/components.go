package group

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group/disks"
	"github.com/weirstor/weir/appliance/gateway/group/settings"
	"github.com/weirstor/weir/intercept"
)

// connectDisks creates the manager of the standby disks. The write path must be open.
func (g *Group) connectDisks() {
	g.Disks = disks.NewManager(disks.Options{
		Name:     g.Name,
		Path:     g.Path,
		Proc:     g.Proc,
		Cluster:  g.Cluster,
		Policy:   member[disks.Policy]{g.Record, func(f *Record) *disks.Policy { return &f.Standby }},
		Event:    g.Event,
		Volume:   g.Volume,
		Commit:   g.sealAndAwait,
		ReadOnly: func() bool { return g.Diverged.Get() != nil },
		VolumeAt: func(d config.Disk) string { return g.Shared.Owner.VolumeAt(d) },
	})
}

// connectSettings creates the components of package settings. It must follow connectDisks.
//
// The components get functions instead of values wherever the group's state can change, or is set
// up only later.
func (g *Group) connectSettings() {
	group := settings.Group{
		Name:    g.Name,
		Path:    g.Path,
		Proc:    g.Proc,
		Cluster: g.Cluster,
		Access:  g.Shared.Access,
		Gateway: g.Shared.GatewayID,
		Event:   g.Event,
	}

	// The manager holds the settings that take effect at this gateway, such as limits and the
	// weight.
	g.Settings = settings.NewManager(group, settings.ManagerOptions{
		Store:           member[settings.Values]{g.Record, func(f *Record) *settings.Values { return &f.Values }},
		ConfiguredLimit: g.Home.configuredLimit(),
		Traffic:         &g.Home.Traffic,
		SharedLimit:     &g.Shared.limit,
		ApplyWeight:     g.applyWeight,
		OnDegraded:      g.Home.degraded,
		Comparing:       func() bool { return g.Record.Get().overwritesFromDisks() },
		Uncertified:     func() bool { return g.Shared.renewals.Invalid() != nil },
	})

	// The loader adopts the settings that the cluster has stored, for a group that has come from
	// another gateway.
	g.settingsLoader = settings.NewLoader(group, settings.LoaderOptions{
		Arrival:        func() settings.Arrival { return g.Record.Get().Arrival },
		Adopt:          g.adoptSettings,
		InheritHosts:   g.inheritHosts,
		HadVolume:      g.Home.Had,
		NamesElsewhere: func() []string { return g.Shared.Owner.NamesInUse(g.Home) },
		Loaded:         g.noteSettingsLoaded,
	})

	// The sender stores this gateway's settings in the cluster, where the next gateway's loader
	// finds them.
	g.AccessSender = settings.NewSender(group, g.settingsLoader, settings.SenderOptions{
		Snapshot:  func() settings.Snapshot { return g.settings() },
		Changes:   g.settingsChanges,
		Recorded:  g.Home.recordedVolumes,
		Term:      g.currentTerm,
		LastTerm:  g.lastTerm,
		Purged:    g.Purged,
		Protected: func() bool { return g.Protector() != nil },
	})

	// The gateway keeps a copy of the settings that take effect at the provider, so that a provider
	// that has lost them can get them back.
	g.ProviderSettings = settings.NewProviderCopy(group, settings.ProviderCopyOptions{
		Store:   member[settings.AtProvider]{g.Record, func(f *Record) *settings.AtProvider { return &f.AtProvider }},
		Paused:  g.providerCopyPaused,
		AddDisk: g.Disks.Add,
		HasArrived: func(v *intercept.Volume) bool {
			return g.Record.Get().Arrival.Inherited && g.Protector() == nil && g.Disks.Wanted(v)
		},
	})
}

// providerCopyPaused reports whether the copy of the provider's settings is paused: the group is
// about to be opened again, or its history has diverged from the cluster's.
func (g *Group) providerCopyPaused() bool {
	aboutToReopen := g.RemainingHead() != nil && g.Path.LocalCopy() != intercept.FullCopy
	return aboutToReopen || g.Diverged.Get() != nil
}

// member is one member of a group's record, for a component that needs no other.
type member[T any] struct {
	record *Stored[Record]
	in     func(*Record) *T
}

// Get returns the member's current value.
func (m member[T]) Get() T {
	record := m.record.Get()
	return *m.in(&record)
}

// Change applies fn to the member, and stores the whole record.
func (m member[T]) Change(fn func(*T)) error {
	return m.record.Change(func(f *Record) { fn(m.in(f)) })
}

// sealAndAwait returns when the provider has committed all writes that were acknowledged before the
// call.
func (g *Group) sealAndAwait(ctx context.Context) error {
	end, err := g.Path.Seal(ctx, "")
	if err != nil {
		return g.SealError(err)
	}
	_, err = g.AwaitCommit(ctx, end, func(api.Progress) {})
	return err
}

// applyWeight passes the group's weight to the write path and, if the group has one, to the
// shipper.
func (g *Group) applyWeight() {
	g.Path.SetWeight(g.Home.weight())
	if g.Shipper != nil {
		g.Shipper.SetWeight(g.Home.weight())
	}
}

// currentTerm returns the gateway's term, or 0 if the cluster is known to have granted a later one.
func (g *Group) currentTerm() uint64 {
	term := g.lastTerm()
	seen, _, _ := g.Cluster.LatestOf(g.Path.ID())

	// A group that has diverged has lost its term, even if the latest status does not show a later
	// term yet.
	superseded := term < seen.GetTerm()
	if superseded || g.Diverged.Get() != nil {
		return 0
	}
	return term
}

// lastTerm returns the latest term in which the group was open for writing at this gateway, or 0 if
// there is none.
func (g *Group) lastTerm() uint64 { return g.Record.Get().Granted.termOf(g.Path.ID()) }
