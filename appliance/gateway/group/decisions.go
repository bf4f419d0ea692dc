package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// Act is an operator's decision about a group that has not been carried out yet.
type Act string

const (
	ActNone      Act = ""
	ActRestore   Act = api.ActRestore
	actTakeover  Act = api.ActTakeover
	ActOverwrite Act = api.ActOverwrite
	ActCancel    Act = api.ActCancel // the restore that is in progress must end
	ActRestored  Act = "restored"    // the directory is filled; the next term takes the group over permanently
)

// act returns the decision that the shipper must carry out.
func (g *Group) act(f Record) replicate.Act {
	if !g.Proc.Config.Replication { // there is no shipper, so a read-only group stays read-only
		return replicate.None
	}

	switch f.Act {
	case ActOverwrite:
		return replicate.Overwrite
	case ActRestored:
		return replicate.Restored
	case actTakeover:
		return replicate.Takeover
	}

	// A setting applies to every group at every start, so it must not undo a cutover or a failover.
	left := f.ReadOnly != nil && (errors.Is(f.ReadOnly.err(), errFailedOver) || errors.Is(f.ReadOnly.err(), ErrMoved))
	if g.Proc.Config.Takeover && !left && f.InPlace == nil {
		return replicate.Takeover
	}
	return replicate.None
}

// Decide replaces the pending decision. The caller must then reopen the group.
func (f *Record) Decide(act Act, from ident.GroupID, disks map[string]string) {
	f.Act, f.From, f.Disks, f.Taken, f.Placing = act, from, disks, false, false
	f.Arrival.Noted = false
	f.Force = false
	f.decisions++
}

// superseded reports whether f has a decision that was made after g was opened. Until g is closed,
// its shipper still works on the earlier decision, and must leave the new one as it is.
func (g *Group) superseded(f *Record) bool { return f.decisions != g.decisions }

// holder returns the gateway from which the group may be taken, or zero for any. A decision takes
// the group only once, so a gateway that has taken it since then keeps it. A restore takes the
// group before it is reopened.
func (f Record) holder(self ident.UUID) ident.UUID {
	if f.Act != ActNone && f.Taken || f.Act == ActRestored || f.Act == ActOverwrite && len(f.Disks) > 0 {
		return self
	}
	return ident.UUID{}
}

// actDone records that the decision has been carried out.
func (g *Group) actDone() error {
	f := g.Record.Get()
	if f.Act != ActNone && !g.superseded(&f) {
		g.Event("info", "group."+string(f.Act), "the decision about group "+g.Name+" is carried out: "+string(f.Act))
	}
	return g.Record.Change(func(f *Record) {
		if !g.superseded(f) {
			f.Act, f.From, f.Disks, f.Taken, f.ReadOnly = ActNone, ident.GroupID{}, nil, false, nil
		}
	})
}

// choices returns the decisions that apply to the group's current state.
func (g *Group) choices() []string {
	switch err := g.Diverged.Get(); {
	case err == nil && g.Shipper != nil && g.Shipper.Status().State == replicate.Blocked:
		return []string{api.ActRestore, api.ActOverwrite}
	case err == nil:
		return nil
	case errors.Is(err, rpc.ErrHistory), errors.Is(err, rpc.ErrOtherGroup), errors.Is(err, rpc.ErrForeign), errors.Is(err, rpc.ErrFork):
		return []string{api.ActRestore, api.ActOverwrite}
	}
	return []string{api.ActTakeover, api.ActRestore, api.ActOverwrite}
}

// CheckDecision refuses a decision that is malformed or does not apply to the group's current
// state.
func (g *Group) CheckDecision(a api.GroupAct) error {
	choices := g.choices()
	switch {
	case a.Act != api.ActRestore && a.Act != api.ActTakeover && a.Act != api.ActOverwrite:
		return fmt.Errorf("%w: %q must be one of restore, takeover, overwrite", api.ErrInvalid, a.Act)
	case (a.From != "" || len(a.Disks) > 0 || a.TrustDisks) && a.Act != api.ActRestore:
		return fmt.Errorf("%w: a source group and disks can be given only for a restore", api.ErrInvalid)
	case a.Act == api.ActRestore && a.From != "":
		return g.checkNoWriters() // a standby gateway takes over another gateway's group
	case len(choices) == 0:
		return api.WithAdvice(fmt.Errorf("%w: group %s agrees with the cluster, so there is nothing to decide", api.ErrConflict, g.Name),
			api.Step("to take another gateway's group, name it", "weir group restore --from GATEWAY/NAME"))
	}

	// Hosts could write until the cluster has refused the decision, and those writes would be lost.
	if e := g.DescribeRelocation(); e != nil && e.Final {
		return api.WithAdvice(fmt.Errorf("%w: gateway %s is the home of group %s, and this gateway has no right to it", api.ErrConflict, e.Holder, g.Name),
			e.Action())
	}

	for _, c := range choices {
		if c == a.Act {
			return nil
		}
	}

	return fmt.Errorf("%w: %s does not help here: %s", api.ErrConflict, a.Act, g.divergenceAdvice(g.Diverged.Get()))
}

// HasWriter reports whether a host has attached one of the volumes, and can write to it.
func (g *Group) HasWriter() bool { return g.checkNoWriters() != nil }

// checkNoWriters refuses to replace a group while hosts write to its volumes. A read-only group has
// no writers.
func (g *Group) checkNoWriters() error {
	if g.Diverged.Get() != nil {
		return nil
	}

	for _, p := range g.Shared.Access.Sessions() {
		if !p.ReadOnly() && VolumeIn(g.Path, p.Volume.String()) != nil {
			return api.Advise(fmt.Errorf("%w: %s writes to volume %s of this gateway (session %d), which another group would replace", api.ErrConflict,
				p.Client, p.Name, p.ID), "run it at the gateway that should take the group; if that is this one, detach its hosts first")
		}
	}
	return nil
}

// FindRestoreSource finds the cluster's group to restore from: the one named by from, or else the
// present group, or else the one with this gateway's and this group's name.
func (g *Home) FindRestoreSource(ctx context.Context, from string, present ident.GroupID) (ident.GroupID, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	// A group that is known by its ID needs no search through all groups.
	id := present
	if from != "" {
		id.UUID, _ = ident.ParseUUID(from) // zero for a name
	}
	if !id.IsZero() {
		st, _ := g.Cluster.Calls.Status(ctx, &rpc.StatusRequest{Only: id.UUID[:]}) // the search reports a failure
		if cluster.GroupByID(st, id.String()).GetHead() != nil {
			return id, nil
		}
	}

	st, err := statusAfterStart(ctx, g.Cluster.Calls)
	if err != nil {
		return ident.GroupID{}, apierr.FromCluster(err)
	}

	own, named := present.String(), g.Proc.CertName+"/"+g.Name

	// Among groups with the same name, prefer the current one: deleted groups have no volumes, and
	// replaced groups have older points.
	slices.SortStableFunc(st.Groups, func(a, b *rpc.GroupStatus) int {
		return cmp.Or(cmp.Compare(min(len(b.GetVolumes()), 1), min(len(a.GetVolumes()), 1)), cmp.Compare(b.GetHeadTime(), a.GetHeadTime()))
	})

	var there []string
	for _, want := range [][]string{{from}, {own}, {named}} {
		there = nil
		for _, c := range st.GetGroups() {
			id, name := describe.UUID(c.GetGroup()), c.GetGatewayName()+"/"+c.GetName()
			there = append(there, name+" ("+id+")")
			if c.GetHead() != nil && (want[0] == id || want[0] == name) {
				u, err := rpc.ToUUID(c.GetGroup())
				return ident.GroupID{UUID: u}, err
			}
		}

		if from != "" {
			break
		}
	}

	return ident.GroupID{}, api.Advise(fmt.Errorf("%w: the cluster holds no point of %s", api.ErrNotFound, orOwn(from, named)),
		"it has the groups: %s", strings.Join(there, ", "))
}

// A node that has just started is asked again at this interval, up to this number of times.
const (
	startPause    = 100 * time.Millisecond
	startAttempts = 30
)

// statusAfterStart returns the cluster's status. It waits briefly while the node knows no ready
// leader, because a node that has just started lists no groups until it has applied its log.
func statusAfterStart(ctx context.Context, calls rpc.ProviderClient) (*rpc.StatusReply, error) {
	for attempt := 1; ; attempt++ {
		st, err := calls.Status(ctx, &rpc.StatusRequest{})
		if err != nil {
			return nil, err
		}

		isElectedButNotReady := st.GetLeader() == st.GetNode() && st.GetClock() == 0
		isStarting := st.GetLeader() == "" || isElectedButNotReady
		if !isStarting || attempt == startAttempts || backoff.Sleep(ctx, startPause) != nil {
			return st, nil
		}
	}
}

func orOwn(from, named string) string {
	if from == "" {
		return "this gateway's group, nor of one called " + named
	}
	return from
}

// SetUnrestored durably adds a group of the cluster to GatewayFile.Unrestored, or removes it.
func (g *Home) SetUnrestored(id ident.GroupID, unrestored bool) error {
	if slices.Contains(g.Shared.File.Get().Unrestored, id) == unrestored {
		return nil
	}
	return g.Shared.File.Change(func(f *GatewayFile) {
		if f.Unrestored = slices.DeleteFunc(slices.Clone(f.Unrestored), func(x ident.GroupID) bool { return x == id }); unrestored {
			f.Unrestored = append(f.Unrestored[max(0, len(f.Unrestored)-retiredMax):], id)
		}
	})
}

// Branches lists the directories that restores have set aside.
func (g *Home) Branches() []api.Branch {
	var out []api.Branch
	for _, b := range g.Record.Get().Branches {
		if there, err := daemon.Exists(g.Shared.GroupDir(b.Name)); err == nil && !there {
			continue // the restore was interrupted before the rename, or the directory was removed
		}
		out = append(out, api.Branch{
			Name:   b.Name,
			Path:   g.Shared.GroupDir(b.Name),
			Group:  b.Group.String(),
			At:     b.At,
			Reason: b.Reason,
		})
	}

	return out
}

// Branch is a group directory that a restore has set aside.
type Branch struct {
	Name   string        `json:"name"`
	Group  ident.GroupID `json:"group"`
	At     time.Time     `json:"at"`
	Reason string        `json:"reason,omitempty"`
}

// BranchName returns the name under which a group's directory is set aside at the time now.
func BranchName(group string, now time.Time) string {
	return group + ".branch-" + now.UTC().Format("20060102T150405.000")
}

// compareProgress wraps the cluster's content to track how far an overwrite has compared each
// volume. It is safe for concurrent use.
type compareProgress struct {
	replicate.Content
	mu sync.Mutex
	at map[ident.VolumeID]int64 // end offset of the last comparison, in bytes
}

var _ replicate.ComparisonWatcher = (*compareProgress)(nil)

// Compared implements replicate.ComparisonWatcher.
func (c *compareProgress) Compared(v ident.VolumeID, end int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at[v] = end
}

// position returns the offset up to which a volume has been compared.
func (c *compareProgress) position(v ident.VolumeID) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.at[v]
}

// overwriting returns the progress of an overwrite, or nil if none is running.
func (s *groupStatus) overwriting() *api.Progress {
	if s.group.comparing == nil || s.group.Record.Get().Act != ActOverwrite {
		return nil
	}

	out := api.Progress{What: "comparing with the cluster's newest point", Unit: "bytes"}

	for _, v := range s.group.Path.Volumes() {
		out.Total += v.Size()
		out.Done += min(s.group.comparing.position(v.ID()), v.Size())
	}

	if out.Done == out.Total {
		return &api.Progress{What: "sending what differs"}
	}
	return &out
}
