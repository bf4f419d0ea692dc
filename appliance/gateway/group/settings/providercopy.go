package settings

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
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
)

// AtProvider is the gateway's copy of the settings that the cluster holds for a group.
type AtProvider struct {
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

// ProviderCopyOptions connect a ProviderCopy to its group. All fields are required.
type ProviderCopyOptions struct {
	Store   Store[AtProvider]
	Paused  func() bool // reports whether the group is read-only, or is about to be reopened
	AddDisk func(ctx context.Context, d config.Disk, accept disk.Use) (id string, err error)

	// HasArrived reports whether a volume has come from another gateway, and needs a standby disk
	// that no protector adds.
	HasArrived func(*intercept.Volume) bool
}

// ProviderCopy keeps the copy AtProvider up to date, and restores it.
type ProviderCopy struct {
	g   Group
	opt ProviderCopyOptions
}

// NewProviderCopy returns a ProviderCopy, which works only when Sync is called.
func NewProviderCopy(g Group, opt ProviderCopyOptions) *ProviderCopy { return &ProviderCopy{g, opt} }

// NoteEmpty implements replicate.Options.OnEmpty. A cluster that was only rolled back keeps its
// settings, because the rollback may be meant to undo a change of them.
func (c *ProviderCopy) NoteEmpty() error {
	return c.opt.Store.Change(func(f *AtProvider) { f.Lost = true })
}

// Sync copies the group's retention rule and standby disks from the cluster, or to a cluster that
// has lost them. It is called periodically, which also repeats a failed attempt.
func (c *ProviderCopy) Sync(ctx context.Context) {
	seen, disks, err := c.g.Cluster.LatestOf(c.g.Path.ID())
	if seen == nil || err != nil || c.opt.Paused() {
		return
	}

	switch saved := c.opt.Store.Get(); {
	case saved.Lost:
		err = c.restore(ctx, saved)
	case seen.GetHead() != nil: // at a new cluster, Lost is set before the first commit
		if now := settingsOf(seen, disks); !reflect.DeepEqual(now, saved) {
			err = c.save(now)
		}
	}

	if err != nil {
		c.g.Proc.Log.Debug("the settings of a group were not copied; retrying", "group", c.g.Name, "err", err)
	}
}

func (c *ProviderCopy) save(now AtProvider) error {
	return c.opt.Store.Change(func(f *AtProvider) {
		if !f.Lost {
			*f = now
		}
	})
}

func settingsOf(seen *rpc.GroupStatus, disks []*rpc.DiskStatus) (s AtProvider) {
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

// restore reports the settings that the cluster refuses, and gives them up.
func (c *ProviderCopy) restore(ctx context.Context, saved AtProvider) error {
	st, err := c.g.Cluster.RefreshGroup(ctx, c.g.Path.ID())
	if err != nil || cluster.GroupByID(st, c.g.Path.ID().String()) == nil {
		return err
	}

	attempt := func(what string, set func(context.Context) error) error {
		ctx, cancel := context.WithTimeout(ctx, cluster.AddDiskTimeout)
		defer cancel()
		err := set(ctx)
		if err == nil || errors.Is(err, api.ErrUnavailable) || ctx.Err() != nil {
			return err
		}
		c.g.Event("warning", "group.setting_lost", fmt.Sprintf("the provider has not accepted the %s of group %s: %v", what, c.g.Name, err))
		return nil
	}

	if r := saved.Retention; r != nil {
		if err := attempt("former retention rule", func(ctx context.Context) error { return c.restoreRetention(ctx, *r, st) }); err != nil {
			return err
		}
		// An operator may change the rule while the disks are retried.
		if err := c.opt.Store.Change(func(f *AtProvider) { f.Retention = nil }); err != nil {
			return err
		}
	}

	for _, d := range slices.Concat(saved.Disks, c.defaultDisks(saved, st)) {
		if err := attempt("standby disk "+d.Place, func(ctx context.Context) error { return c.restoreDisk(ctx, d, st) }); err != nil {
			return err
		}
	}

	return c.opt.Store.Change(func(f *AtProvider) { f.Lost, f.Retention = false, saved.Retention })
}

// defaultDisks returns disks in the cluster's standby directory for the volumes that have moved to
// this gateway. Their former standby disks have become the volumes, so saved lacks them.
func (c *ProviderCopy) defaultDisks(saved AtProvider, st *rpc.StatusReply) (disks []standbyDisk) {
	standby := st.GetDefaults().GetStandby()
	if standby.GetDirectory() == "" {
		return nil
	}

	for _, v := range c.g.Path.Volumes() {
		id := v.ID().String()
		if !c.opt.HasArrived(v) || slices.ContainsFunc(saved.Disks, func(d standbyDisk) bool { return d.Volume == id }) {
			continue
		}
		disks = append(disks, standbyDisk{
			Volume: id,
			Kind:   string(disk.Raw),
			Place:  api.StandbyFile(standby.GetDirectory(), v.Name(), id),
			Node:   standby.GetNode(),
		})
	}
	return disks
}

// restoreRetention extends a rule to the cluster's minimum retention, because a gateway may not set
// a shorter one.
func (c *ProviderCopy) restoreRetention(ctx context.Context, r api.Retention, st *rpc.StatusReply) error {
	if days := st.GetMinimumDays(); !r.KeepsAll() && r.Hourly/24 < days {
		r.Daily = max(r.Daily, days)
	}
	id := c.g.Path.ID()
	_, err := rpc.NewPointsClient(c.g.Cluster.Conn).SetRule(ctx, &rpc.SetRuleRequest{Group: id.UUID[:], Rule: describe.RetentionRule(r)})
	return apierr.FromCluster(err)
}

// restoreDisk refuses a place that holds data, which may be the only copy that has survived at the
// standby site.
func (c *ProviderCopy) restoreDisk(ctx context.Context, d standbyDisk, st *rpc.StatusReply) error {
	if !slices.ContainsFunc(c.g.volumeIDs(), func(id ident.UUID) bool { return id.String() == d.Volume }) {
		return nil
	}
	if !slices.ContainsFunc(st.GetNodes(), func(n *rpc.NodeStatus) bool { return n.GetName() == d.Node }) {
		d.Node = ""
	}
	id, err := c.opt.AddDisk(ctx, config.Disk(d), disk.Unused)
	if err != nil {
		return err
	}
	return c.g.Cluster.AwaitDiskOpened(ctx, id, c.g.Path.ID())
}
