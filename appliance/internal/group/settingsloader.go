package group

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/access"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
)

// arrival is the progress of a gateway in loading the settings of a group that it has taken.
type arrival struct {
	Noted     bool `json:"noted,omitempty"`     // the other fields reflect the record's Act
	Due       bool `json:"due,omitempty"`       // the settings have not been loaded yet
	Restored  bool `json:"restored,omitempty"`  // with Due: the content came from the cluster, so hosts are refused meanwhile
	First     bool `json:"first,omitempty"`     // with Due: the record has never had this group's settings
	Inherited bool `json:"inherited,omitempty"` // see groupSettings

	RulesLost []ident.UUID `json:"rules_lost,omitempty"` // the restored volumes whose access rules no node had
}

// receiveSettings is called before a group serves hosts. After a restore, it loads the group's settings, or closes its volumes until
// that succeeds. After a takeover or an overwrite, which need no cluster, the gateway's own settings apply until then.
func (g *Group) receiveSettings(ctx context.Context) error {
	if err := g.noteArrival(); err != nil {
		return fmt.Errorf("preparing for the settings of group %s: %w", g.Name, err)
	}
	a := g.Record.Get().Arrival
	for _, id := range a.RulesLost {
		g.Shared.Access.CloseUntilSet(id)
	}
	if !a.Restored {
		return nil
	}
	for _, id := range g.VolumeIDs() {
		g.Shared.Access.Withhold(id, true)
	}
	if g.Proc.Config.Replication {
		g.loadSettingsIfDue(ctx)
	}
	return nil
}

// noteArrival runs once for each decision. It drops the SCSI reservations, because hosts may have replaced them at another gateway.
func (g *Group) noteArrival() error {
	f := g.Record.Get()
	returns := f.Act == ActNone && f.ReadOnly != nil && g.act(f) == replicate.Takeover // through the setting takeover, without a decision
	decided := f.Act != ActNone && !f.Arrival.Noted
	if !decided && !returns {
		return nil
	}
	for _, id := range g.VolumeIDs() {
		if err := g.Shared.Reservations.Save(id, nil); err != nil {
			return err
		}
	}
	restored := f.Act == ActRestored || (f.Act == ActOverwrite && len(f.Disks) > 0)
	return g.Record.Change(func(f *Record) {
		a := &f.Arrival
		a.Noted, a.Due = true, true
		a.Restored = a.Restored || restored
		if f.Granted.termOf(g.Path.ID()) == 0 {
			a.First, a.Inherited = true, false
		}
	})
}

// loadSettingsIfDue reports whether the gateway has the group's settings. Calls must not overlap.
func (g *Group) loadSettingsIfDue(ctx context.Context) bool {
	if !g.Record.Get().Arrival.Due {
		return true
	}
	err := g.loadSettings(ctx)
	if err != nil && g.settingsError.Swap(&err) == nil {
		g.Proc.Log.Warn("the settings of a group have not been loaded yet; retrying", "group", g.Name, "error", err)
	}
	return err == nil
}

func (g *Group) loadSettings(ctx context.Context) error {
	stored, err := g.fetchSettings(ctx)
	if err != nil {
		return err
	}
	volumes, err := g.adoptRules(ctx, stored.GetVolumes())
	if err != nil {
		return err
	}
	a := g.Record.Get().Arrival
	ownAreNewer := bytes.Equal(stored.GetGateway(), g.Shared.GatewayID[:]) && !a.First
	if len(stored.GetSettings()) > 0 && !ownAreNewer {
		if s, err := decodeSettings(stored.GetSettings()); err != nil {
			g.Event("warning", "group.setting_lost", fmt.Sprintf("the settings of group %s cannot be read, so set its mode and schedules again: %v", g.Name, err))
		} else if err := g.adoptSettings(s); err != nil {
			return err
		}
	}
	lost := g.closeWithoutRules(a, volumes)
	err = g.Record.Change(func(f *Record) {
		f.Arrival = arrival{Noted: f.Arrival.Noted, Inherited: f.Arrival.Inherited, RulesLost: lost}
		f.Volumes = g.withFormerVolumes(f.Volumes, volumes)
	})
	if err != nil {
		return err
	}
	for _, id := range g.VolumeIDs() {
		g.Shared.Access.Withhold(id, false)
	}
	return nil
}

// fetchSettings returns the newest copy that the nodes have, or nil. A majority must answer, because one has received the last change.
func (g *Group) fetchSettings(ctx context.Context) (newest *rpc.SetAccessRequest, err error) {
	st, err := g.Cluster.Refresh(ctx)
	if err != nil {
		return nil, err
	}
	nodes := st.GetNodes()
	copies, errs := make([]*rpc.SetAccessRequest, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		asking.Go(func() { copies[i], errs[i] = g.settingsAt(ctx, n) })
	}
	asking.Wait()
	var voters, answered int
	for i, n := range nodes {
		if n.GetVoter() {
			voters++
		}
		if n.GetVoter() && errs[i] == nil {
			answered++
		}
		if len(copies[i].GetVolumes()) > 0 && access.CompareVersions(copies[i], newest) >= 0 {
			newest = copies[i]
		}
	}
	if answered <= voters/2 {
		return nil, fmt.Errorf("%d of %d nodes have answered: %w", answered, voters, cmp.Or(errs...))
	}
	return newest, nil
}

func (g *Group) settingsAt(ctx context.Context, n *rpc.NodeStatus) (*rpc.SetAccessRequest, error) {
	id := g.Path.ID()
	switch {
	case !n.GetReachable():
		return nil, fmt.Errorf("node %s is unreachable", n.GetName())
	case g.Proc.Role == api.RoleAll && n.GetName() == daemon.LocalNode: // it does not answer while the system starts
		stored, _ := g.Shared.Access.LoadGroup(id.UUID, nil) // without them, the gateway keeps its own
		return stored, nil
	}
	q := &rpc.GroupSettingsRequest{Node: n.GetName(), Group: id.UUID[:]}
	for _, volume := range g.VolumeIDs() {
		q.Volumes = append(q.Volumes, volume[:])
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	reply, err := rpc.NewClonesClient(g.Cluster.Conn).GroupSettings(ctx, q)
	if status.Code(err) == codes.Unimplemented { // an older node keeps nothing for gateways
		return nil, nil
	}
	return reply.GetStored(), err
}

// adoptRules stores the received rules, and returns their volumes. A volume that has left the group may now be in another group of this
// gateway, so rules that it has here stay.
func (g *Group) adoptRules(ctx context.Context, received []*rpc.VolumeAccess) (volumes []access.Volume, err error) {
	present := g.VolumeIDs()
	elsewhere := g.Shared.Owner.NamesInUse(g.Home)
	for _, m := range received {
		v, err := access.FromWire(m)
		if err != nil {
			return nil, err
		}
		deletedFromHere := g.Home.Had(v.ID.String()) && !slices.Contains(elsewhere, v.Name)
		if slices.Contains(present, v.ID) || deletedFromHere || g.Shared.Access.Rules(v.ID).Revision == 0 {
			volumes = append(volumes, v)
		}
	}
	return volumes, g.Shared.Access.Adopt(ctx, g.Path.ID().UUID, g.Shared.GatewayID, volumes)
}

// closeWithoutRules closes and returns the restored volumes whose rules neither the nodes nor this gateway know. In role all, the
// gateway's own rules are complete for a group that it has held, because its node would have any later ones.
func (g *Group) closeWithoutRules(a arrival, received []access.Volume) (lost []ident.UUID) {
	table := g.Shared.Access
	ownComplete := g.Proc.Role == api.RoleAll && !a.First
	for _, v := range g.Path.Volumes() {
		id := v.ID().UUID
		needed := (a.Restored && !ownComplete) || slices.Contains(a.RulesLost, id)
		known := table.Rules(id).Revision > 0 || slices.ContainsFunc(received, func(x access.Volume) bool { return x.ID == id })
		if !needed || known {
			continue
		}
		if seen, _, _ := g.Cluster.LatestOf(g.Path.ID()); seen.GetMachine().GetKind() == "" {
			g.Event("warning", "access.lost", access.RulesLostText(v.Name()))
		}
		table.CloseUntilSet(id)
		lost = append(lost, id)
	}
	return lost
}

// withFormerVolumes adds to a record's list the deleted volumes whose rules still protect their points.
func (g *Group) withFormerVolumes(list []RecordedVolume, received []access.Volume) []RecordedVolume {
	listed := make(map[ident.UUID]bool)
	for _, v := range list {
		listed[v.ID] = true
	}
	list = slices.Clone(list)
	for _, v := range received {
		if !listed[v.ID] && v.Rules.Revision > 0 {
			list = append(list, RecordedVolume{ID: v.ID, Name: v.Name, Gone: VolumeIn(g.Path, v.ID.String()) == nil})
		}
	}
	return list
}

// settingsHealth reports volumes that are closed until the group's settings have been loaded.
func (g *Group) settingsHealth() api.Health {
	err := g.settingsError.Load()
	if err == nil || !g.Record.Get().Arrival.Restored {
		return api.Health{State: api.HealthOK}
	}
	return api.Health{State: api.HealthDegraded,
		Reason: fmt.Sprintf("hosts cannot attach the volumes, because their access rules have not been loaded from the provider: %v", *err),
		Action: api.Step("check the provider nodes and the link; the gateway retries automatically. To open a volume now, enter its rules",
			"weir volume access set VOLUME --host ADDRESS")}
}
