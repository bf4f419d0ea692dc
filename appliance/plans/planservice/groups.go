package planservice

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// groupSet has the cluster's groups that have volumes, by ID.
type groupSet map[string]*rpc.GroupStatus

func (s *Service) groups(ctx context.Context) (groupSet, error) {
	st, err := s.cluster.Status(ctx)
	return groupsOf(st), err
}

func groupsOf(st *rpc.StatusReply) groupSet {
	set := groupSet{}
	for _, g := range st.GetGroups() {
		if g = describe.AtReadablePoint(g); len(g.GetVolumes()) > 0 {
			set[describe.UUID(g.GetGroup())] = g
		}
	}
	return set
}

// inUse reports whether a gateway still replicates the group.
func inUse(g *rpc.GroupStatus) bool {
	return !describe.HasLeft(g) && !g.GetContact().GetPolicy().GetRetired()
}

// isGone reports whether the gateway of a group is known not to work.
func isGone(g *rpc.GroupStatus) bool {
	return !api.Failover{Contact: g.GetContact().GetState()}.NeedsForce()
}

// byName returns the ID for each GATEWAY/GROUP. Of several groups with one name, it prefers the one
// in use, and then the newer point.
func (set groupSet) byName() map[string]string {
	ids := map[string]string{}
	for id, g := range set {
		name := describe.GroupName(g)
		if other := set[ids[name]]; other == nil || inUse(g) && !inUse(other) || inUse(g) == inUse(other) && g.GetHeadTime() > other.GetHeadTime() {
			ids[name] = id
		}
	}
	return ids
}

// aliases is like byName, and adds the names that stay valid when a machine changes its gateway:
// its own name, the name of its group at home, and the names in earlier, which maps them to IDs.
// The present name of a renamed VM counts last.
func (set groupSet) aliases(earlier map[string]string) map[string]string {
	ids := map[string]string{}
	for id, g := range set {
		if m := g.GetMachine(); m != nil {
			for _, name := range []string{m.GetName(), m.GetHome().GetGateway() + "/" + describe.HomeGroup(g)} {
				if other := set[ids[name]]; other == nil || describe.Supersedes(g, other) {
					ids[name] = id
				}
			}
		}
	}

	for name, id := range earlier {
		if ids[name] == "" && set[id] != nil {
			ids[name] = id
		}
	}

	maps.Copy(ids, set.byName())
	all := slices.Collect(maps.Values(set))
	for id, g := range set {
		if name := describe.VMName(g.GetMachine()); (ids[name] == "" || isRetired(set[ids[name]])) && describe.FindMachine(all, name) == g {
			ids[name] = id
		}
	}

	return ids
}

// unplanned returns the sorted names of the groups in use that are in none of the plans, and need
// one. gateway may be empty.
func (set groupSet) unplanned(plans []*plan, gateway string) (names []string) {
	planned, excluded := planOfGroups(plans), claimsOf(plans).excluded
	for id, g := range set {
		if planned[id] == "" && !excluded[id] && !isRetired(g) && inUse(g) && (gateway == "" || gateway == g.GetGatewayName()) {
			names = append(names, describe.GroupName(g))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// planOfGroups returns the name of the plan for each group ID.
func planOfGroups(plans []*plan) map[string]string {
	planned := map[string]string{}
	for _, p := range plans {
		for _, id := range p.GroupIDs {
			planned[id] = p.name()
		}
	}
	return planned
}

func missingGroup(name string) error {
	return fmt.Errorf("%w: the cluster no longer has the group that was called %s when the plan was set", api.ErrNotFound, name)
}

// choosePoint returns the point of g that in selects. It ignores in.Drilled. A preview gets the
// nearest stored point instead of one from the journal.
func (s *Service) choosePoint(ctx context.Context, g *rpc.GroupStatus, in api.PlanPoints, preview bool) (api.Point, error) {
	if in.At == "" && in.Time.IsZero() {
		p := describe.RPCPoint(g.GetHead())
		p.Time = time.Unix(0, g.GetHeadTime())
		return p, nil
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	id, err := rpc.ToGroup(g.GetGroup())
	if err != nil {
		return api.Point{}, err
	}

	var info *rpc.PointInfo
	if in.At != "" {
		info, err = s.cluster.FindPoint(ctx, id, in.At)
	}

	if named := info; !in.Time.IsZero() && (in.At == "" || errors.Is(err, api.ErrNotFound) || named.GetName() == in.At) {
		var selected cluster.Selected
		selected, err = s.cluster.PointAt(ctx, id, cluster.TimeQuery{Time: in.Time, Preview: preview})
		info = selected.Point
		differs := named.GetNumber() != info.GetNumber() || selected.Journal.Usable()
		if named != nil && differs { // whoever controls the gateway can choose such a name
			err = api.Advise(fmt.Errorf("%w: %q is a time, and also the name of a snapshot", api.ErrConflict, in.At), "give the time with its date, hours and minutes")
		}
	}

	if err != nil {
		return api.Point{}, err
	}

	p := describe.RPCPoint(info.GetPoint())
	p.Time = time.Unix(0, info.GetTime())
	return p, nil
}

// assemblePoints has the points of a time assembled for the groups with the IDs, one after the
// other. It comes before a run is prepared, which then finds them stored.
func (s *Service) assemblePoints(ctx context.Context, groups groupSet, ids map[string]bool, t time.Time, report func(api.Progress)) error {
	if t.IsZero() {
		return nil
	}

	for _, id := range slices.Sorted(maps.Keys(ids)) {
		group, err := rpc.ToGroup(groups[id].GetGroup())
		if err != nil {
			continue // choosePoints reports a missing group
		}

		name := describe.GroupName(groups[id])
		_, err = s.cluster.PointAt(ctx, group, cluster.TimeQuery{
			Time: t,
			Report: func(p api.Progress) {
				p.What, p.Note = name+": "+p.What, name+": "+p.Note
				report(p)
			},
		})
		if err != nil && !errors.Is(err, api.ErrNotFound) {
			return fmt.Errorf("group %s: %w", name, err)
		}
	}

	return nil
}

// findPoint returns a machine's point, and the text that selects exactly this point in other
// services.
func (s *Service) findPoint(ctx context.Context, m api.RunMachine) (_ *rpc.PointInfo, selector string, _ error) {
	id, err := ident.ParseUUID(m.GroupID)
	if err != nil || m.Point.Digest == "" {
		return nil, "", missingGroup(m.Group)
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	selector = m.Point.ExactLabel()
	info, err := s.cluster.FindPoint(ctx, ident.GroupID{UUID: id}, selector)
	if errors.Is(err, api.ErrNotFound) {
		return nil, "", fmt.Errorf("%w: point %d of group %s has been replaced by a later one with the same end, or deleted",
			api.ErrNotFound, m.Point.End, m.Group)
	}
	if err != nil {
		return nil, "", apierr.Wrap(err)
	}
	return info, selector, nil
}
