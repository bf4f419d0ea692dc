package settings

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Arrival is the progress of a gateway in loading the settings of a group that it has taken.
type Arrival struct {
	Noted     bool `json:"noted,omitempty"`     // the other fields reflect the record's Act
	Due       bool `json:"due,omitempty"`       // the settings have not been loaded yet
	Restored  bool `json:"restored,omitempty"`  // with Due: the content came from the cluster, so hosts are refused meanwhile
	First     bool `json:"first,omitempty"`     // with Due: the record has never had this group's settings
	Inherited bool `json:"inherited,omitempty"` // the gateway has begun with its predecessor's settings

	// Superseded means that another gateway has held the group since this one, and may have changed
	// its access rules.
	Superseded bool `json:"superseded,omitempty"`

	RulesLost []ident.UUID `json:"rules_lost,omitempty"` // the restored volumes whose access rules no node had
}

// LoaderOptions connect a Loader to its group. All fields are required.
type LoaderOptions struct {
	Arrival        func() Arrival
	Adopt          func(encoded []byte) error // stores and applies a Snapshot from another gateway
	InheritHosts   func(encoded []byte) error // stores the hosts in such a Snapshot, which may be missing
	HadVolume      func(id string) bool       // reports whether the volume is or was in the group
	NamesElsewhere func() []string            // returns the names of the volumes of the gateway's other groups

	// Loaded records the end of the loading: the volumes whose rules have arrived, and those that
	// stay closed for lack of rules.
	Loaded func(received []access.Volume, lost []ident.UUID) error
}

// Loader loads the settings that a group had at its previous gateway.
type Loader struct {
	g       Group
	opt     LoaderOptions
	lastErr atomic.Pointer[error] // why the latest attempt has failed
}

// NewLoader returns a loader. After Start, the group's Sender repeats a failed attempt.
func NewLoader(g Group, opt LoaderOptions) *Loader { return &Loader{g: g, opt: opt} }

// Start is called before a group serves hosts. After a restore, it loads the group's settings, or
// closes its volumes until that succeeds. After a takeover or an overwrite, which need no cluster,
// the gateway's own settings apply until then.
func (l *Loader) Start(ctx context.Context) {
	a := l.opt.Arrival()
	for _, id := range a.RulesLost {
		l.g.Access.CloseUntilSet(id)
	}

	if !a.Restored {
		return
	}

	for _, id := range l.g.volumeIDs() {
		l.g.Access.Withhold(id, true)
	}

	if l.g.Proc.Config.Replication {
		l.loadIfDue(ctx)
	}
}

// loadIfDue reports whether the gateway has the group's settings. Calls must not overlap.
func (l *Loader) loadIfDue(ctx context.Context) bool {
	if !l.opt.Arrival().Due {
		return true
	}
	err := l.load(ctx)
	if err != nil && l.lastErr.Swap(&err) == nil {
		l.g.Proc.Log.Warn("the settings of a group have not been loaded yet; retrying", "group", l.g.Name, "err", err)
	}
	return err == nil
}

func (l *Loader) load(ctx context.Context) error {
	copies, err := l.fetch(ctx)
	if err != nil {
		return err
	}

	// Without the rules of its predecessor, the gateway must not return to its own earlier ones,
	// which may admit a host that has been removed since.
	a, stored := l.opt.Arrival(), copies.newest
	seen, _, _ := l.g.Cluster.LatestOf(l.g.Path.ID())
	returnsVolumes := a.Restored && a.Superseded && seen.GetMachine().GetKind() == "" && l.g.Proc.Role != api.RoleAll
	if returnsVolumes && copies.lackPredecessor(l.g.Gateway) {
		stored = nil
		if err := l.g.Access.DiscardWithheld(l.returnedVolumes()); err != nil {
			return err
		}
	}

	volumes, err := l.adoptRules(ctx, stored.GetVolumes())
	if err != nil {
		return err
	}

	ownAreNewer := bytes.Equal(stored.GetGateway(), l.g.Gateway[:]) && !a.First

	// The settings of a protected machine arrive with its adoption. The nodes have only what an
	// earlier gateway sent before it began to protect the machine, such as the standby mode none of
	// the standby site.
	if len(stored.GetSettings()) > 0 && !ownAreNewer && !describe.HasProtector(seen) {
		if err := l.opt.Adopt(stored.GetSettings()); err != nil {
			return err
		}
	}

	// Even the gateway's own copy may list hosts that a restored data directory does not know. No
	// host attaches the copy of a machine.
	mayHaveHosts := len(stored.GetSettings()) > 0 || (a.Restored && seen.GetMachine().GetKind() == "")
	if mayHaveHosts && (!ownAreNewer || a.Restored) {
		if err := l.opt.InheritHosts(stored.GetSettings()); err != nil {
			return err
		}
	}

	lost := l.closeWithoutRules(a, volumes)
	if err := l.opt.Loaded(volumes, lost); err != nil {
		return err
	}

	for _, id := range l.g.volumeIDs() {
		l.g.Access.Withhold(id, false)
	}

	return nil
}

// returnedVolumes returns the group's volumes, except those that have never left this gateway.
func (l *Loader) returnedVolumes() (ids []ident.UUID) {
	for _, v := range l.g.Path.Volumes() {
		if _, stayed := v.FirstSync(); !stayed {
			ids = append(ids, v.ID().UUID)
		}
	}
	return ids
}

// nodeCopies sums up the answers of the nodes.
type nodeCopies struct {
	newest  *rpc.SetAccessRequest // nil if no node has a copy
	damaged bool                  // the copy of some node is damaged, and may have been newer
}

// lackPredecessor reports whether the nodes have lost what the gateway before self has sent them.
func (c nodeCopies) lackPredecessor(self ident.UUID) bool {
	sender := c.newest.GetGateway()
	switch {
	case c.newest == nil:
		return true
	case len(sender) == 0: // the node has only the rules of its clones
		return slices.ContainsFunc(c.newest.GetVolumes(), func(v *rpc.VolumeAccess) bool {
			return bytes.Equal(v.GetAuthor(), self[:])
		})
	case !bytes.Equal(sender, self[:]):
		return false
	}

	// A copy with a term is older than the failover, so the predecessor has replaced nothing. One
	// without a term was sent afterwards, to a node that had no copy.
	return c.damaged || c.newest.GetTerm() == 0
}

// fetch asks the nodes for their copies. A majority must answer, because one has received the last
// change.
func (l *Loader) fetch(ctx context.Context) (found nodeCopies, _ error) {
	st, err := l.g.Cluster.RefreshGroup(ctx, l.g.Path.ID())
	if err != nil {
		return found, err
	}

	nodes := st.GetNodes()
	copies, errs := make([]*rpc.SetAccessRequest, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		asking.Go(func() { copies[i], errs[i] = l.fetchFrom(ctx, n) })
	}

	asking.Wait()

	var voters, answered int
	for i, n := range nodes {
		if errs[i] == nil && copies[i] == nil {
			found.damaged = true
		}

		if n.GetVoter() {
			voters++
		}
		if n.GetVoter() && errs[i] == nil {
			answered++
		}
		if len(copies[i].GetVolumes()) > 0 && access.CompareVersions(copies[i], found.newest) >= 0 {
			found.newest = copies[i]
		}
	}

	if answered <= voters/2 {
		return found, fmt.Errorf("%d of %d nodes have answered: %w", answered, voters, cmp.Or(errs...))
	}
	return found, nil
}

// fetchFrom returns an empty copy if a node has none, and nil if its copy is damaged.
func (l *Loader) fetchFrom(ctx context.Context, n *rpc.NodeStatus) (*rpc.SetAccessRequest, error) {
	id := l.g.Path.ID()
	switch {
	case !n.GetReachable():
		return nil, fmt.Errorf("node %s is unreachable", n.GetName())
	case l.g.Proc.Role == api.RoleAll && n.GetName() == daemon.LocalNode: // it does not answer while the system starts
		stored, _ := l.g.Access.LoadGroup(id.UUID, nil) // without them, the gateway keeps its own
		return stored, nil
	}

	q := &rpc.GroupSettingsRequest{Node: n.GetName(), Group: id.UUID[:]}
	for _, volume := range l.g.volumeIDs() {
		q.Volumes = append(q.Volumes, volume[:])
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	reply, err := rpc.NewClonesClient(l.g.Cluster.Conn).GroupSettings(ctx, q)
	return reply.GetStored(), err
}

// adoptRules stores the received rules, and returns their volumes. A volume that has left the group
// may now be in another group of this gateway, so rules that it has here stay.
func (l *Loader) adoptRules(ctx context.Context, received []*rpc.VolumeAccess) (volumes []access.Volume, err error) {
	present := l.g.volumeIDs()
	elsewhere := l.opt.NamesElsewhere()
	for _, m := range received {
		v, err := access.FromWire(m)
		if err != nil {
			return nil, err
		}
		deletedFromHere := l.opt.HadVolume(v.ID.String()) && !slices.Contains(elsewhere, v.Name)
		if slices.Contains(present, v.ID) || deletedFromHere || l.g.Access.Rules(v.ID).Revision == 0 {
			volumes = append(volumes, v)
		}
	}

	return volumes, l.g.Access.Adopt(ctx, l.g.Path.ID().UUID, l.g.Gateway, volumes)
}

// closeWithoutRules closes and returns the restored volumes whose rules neither the nodes nor this
// gateway know. In role all, the gateway's own rules are complete for a group that it has held,
// because its node would have any later ones.
func (l *Loader) closeWithoutRules(a Arrival, received []access.Volume) (lost []ident.UUID) {
	table := l.g.Access
	ownComplete := l.g.Proc.Role == api.RoleAll && !a.First
	for _, v := range l.g.Path.Volumes() {
		id := v.ID().UUID
		_, stayed := v.FirstSync() // such a volume has never left this gateway
		needed := (a.Restored && !ownComplete && !stayed) || slices.Contains(a.RulesLost, id)
		known := table.Rules(id).Revision > 0 || slices.ContainsFunc(received, func(x access.Volume) bool { return x.ID == id })
		if !needed || known {
			continue
		}
		if seen, _, _ := l.g.Cluster.LatestOf(l.g.Path.ID()); seen.GetMachine().GetKind() == "" {
			l.g.Event("warning", "access.lost", access.RulesLostText(v.Name()))
		}

		table.CloseUntilSet(id)
		lost = append(lost, id)
	}

	return lost
}

// Health reports volumes that are closed until the group's settings have been loaded.
func (l *Loader) Health() api.Health {
	err := l.lastErr.Load()
	if err == nil || !l.opt.Arrival().Restored {
		return api.Health{State: api.HealthOK}
	}
	return api.Health{
		State:  api.HealthDegraded,
		Reason: fmt.Sprintf("hosts cannot attach the volumes, because their access rules have not been loaded from the provider: %v", *err),
		Action: api.Step("check the provider nodes and the link; the gateway retries automatically. To open a volume now, enter its rules",
			"weir volume access set VOLUME --host ADDRESS"),
	}
}
