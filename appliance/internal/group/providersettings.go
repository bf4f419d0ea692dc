package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
)

// providerSettings is the gateway's copy of the settings that the cluster holds for a group.
type providerSettings struct {
	Retention *api.Retention `json:"retention,omitempty"`
	Disks     []standbyDisk  `json:"disks,omitempty"`
	Lost      bool           `json:"lost,omitempty"` // the cluster has lost the group, and must be given these settings again
}

type standbyDisk struct {
	Volume string `json:"volume"` // UUID
	Kind   string `json:"kind"`
	Place  string `json:"place"`
	Node   string `json:"node"`
	Policy string `json:"policy,omitempty"`
}

// noteProviderEmpty implements replicate.Options.OnEmpty. A cluster that was only rolled back keeps its settings, because the rollback
// may be meant to undo a change of them.
func (g *Group) noteProviderEmpty() error {
	return g.Record.Change(func(f *Record) { f.AtProvider.Lost = true })
}

// KeepProviderSettings copies the group's retention rule and standby disks from the cluster, or to a cluster that has lost them. It is
// called periodically, which also repeats a failed attempt.
func (g *Group) KeepProviderSettings(ctx context.Context) {
	seen, disks, err := g.Cluster.LatestOf(g.Path.ID())
	if seen == nil || err != nil || g.Diverged.Get() != nil {
		return
	}
	switch saved := g.Record.Get().AtProvider; {
	case g.RemainingHead() != nil && g.Path.LocalCopy() != intercept.FullCopy: // the group is about to be reopened
	case saved.Lost:
		err = g.restoreProviderSettings(ctx, saved)
	case seen.GetHead() != nil: // at a new cluster, Lost is set before the first commit
		if now := providerSettingsOf(seen, disks); !reflect.DeepEqual(now, saved) {
			err = g.Record.Change(func(f *Record) {
				if !f.AtProvider.Lost {
					f.AtProvider = now
				}
			})
		}
	}
	if err != nil {
		g.Proc.Log.Debug("the settings of a group were not copied; retrying", "group", g.Name, "error", err)
	}
}

func providerSettingsOf(seen *rpc.GroupStatus, disks []*rpc.DiskStatus) (s providerSettings) {
	if rule := seen.GetKept().GetRule(); rule != nil && !seen.GetKept().GetDefaultRule() { // a node's backup has the default
		s.Retention = new(describe.Retention(rule))
	}
	for _, status := range disks {
		d := status.GetDisk()
		s.Disks = append(s.Disks, standbyDisk{describe.UUID(d.GetVolume()), d.GetKind(), d.GetPlace(), d.GetNode(), d.GetPolicy()})
	}
	slices.SortFunc(s.Disks, func(a, b standbyDisk) int { return cmp.Or(cmp.Compare(a.Place, b.Place), cmp.Compare(a.Node, b.Node)) })
	return s
}

// restoreProviderSettings reports the settings that the cluster refuses, and gives them up.
func (g *Group) restoreProviderSettings(ctx context.Context, saved providerSettings) error {
	st, err := g.Cluster.Refresh(ctx)
	if err != nil || cluster.GroupByID(st, g.Path.ID().String()) == nil {
		return err
	}
	attempt := func(what string, set func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(ctx, cluster.AddDiskTimeout)
		defer cancel()
		err := set(ctx)
		if err == nil || errors.Is(err, api.ErrUnavailable) || ctx.Err() != nil {
			return err
		}
		g.Event("warning", "group.setting_lost", fmt.Sprintf("the provider has not accepted the former %s of group %s: %v", what, g.Name, err))
		return nil
	}
	if r := saved.Retention; r != nil {
		if err := attempt("retention rule", func(ctx context.Context) error { return g.restoreRetention(ctx, *r, st) }); err != nil {
			return err
		}
		// An operator may change the rule while the disks are retried.
		if err := g.Record.Change(func(f *Record) { f.AtProvider.Retention = nil }); err != nil {
			return err
		}
	}
	for _, d := range saved.Disks {
		if err := attempt("standby disk "+d.Place, func(ctx context.Context) error { return g.restoreDisk(ctx, d, st) }); err != nil {
			return err
		}
	}
	return g.Record.Change(func(f *Record) { f.AtProvider.Lost, f.AtProvider.Retention = false, saved.Retention })
}

// restoreRetention extends a rule to the cluster's minimum retention, because a gateway may not set a shorter one.
func (g *Group) restoreRetention(ctx context.Context, r api.Retention, st *rpc.StatusReply) error {
	if days := st.GetMinimumDays(); r != (api.Retention{}) && r.Hourly/24 < days {
		r.Daily = max(r.Daily, days)
	}
	id := g.Path.ID()
	_, err := rpc.NewPointsClient(g.Cluster.Conn).SetRule(ctx, &rpc.SetRuleRequest{Group: id.UUID[:], Rule: describe.RetentionRule(r)})
	return apierr.FromCluster(err)
}

// restoreDisk refuses a place that holds data, which may be the only copy that has survived at the standby site.
func (g *Group) restoreDisk(ctx context.Context, d standbyDisk, st *rpc.StatusReply) error {
	if VolumeIn(g.Path, d.Volume) == nil {
		return nil
	}
	if !slices.ContainsFunc(st.GetNodes(), func(n *rpc.NodeStatus) bool { return n.GetName() == d.Node }) {
		d.Node = ""
	}
	id, err := g.AddDisk(ctx, config.Disk(d), disk.Unused)
	if err != nil {
		return err
	}
	return g.Cluster.AwaitDiskOpened(ctx, id, g.Path.ID())
}
