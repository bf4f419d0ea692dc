package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// finishing is one attempt to finish the move of a gateway's volumes and machines.
type finishing struct {
	*Coordinator
	site   standbySite
	groups []*rpc.GroupStatus // those that have come from the gateway; the failed-over ones last
	result api.FinishedMove
}

// FinishMove implements admin.Failovers. It stores no progress. A group's record is all that links it
// to its former home, so it changes last, and a repeated call finds the work that is left.
func (s *Coordinator) FinishMove(ctx context.Context, in api.MoveRequest, report func(api.Progress)) (api.FinishedMove, error) {
	if s.proc.Role != api.RoleProvider {
		return api.FinishedMove{}, api.Advise(fmt.Errorf("%w: a move is finished at its destination", api.ErrUnsupported), "run the command on a provider node")
	}

	f := &finishing{Coordinator: s, result: api.FinishedMove{Gateway: in.Name}}
	if err := f.findGroups(ctx); err != nil || len(f.groups) == 0 {
		return f.result, err
	}

	// No failback and no further failover may begin until the records have changed.
	for _, g := range f.groups {
		id := describe.UUID(g.GetGroup())
		gated, end, err := s.gate.Begin(ctx, gate.Op{Kind: gate.Failover, Subject: id})
		if err != nil {
			return f.result, err
		}
		defer end()
		ctx = gated

		if err := s.gate.Check(gate.Op{Kind: gate.StartAtStandby, Subject: id}); err != nil {
			return f.result, err
		}
	}

	report(api.Progress{What: "checking the destination"})
	if err := f.forEach(ctx, f.checkServed); err != nil {
		return f.result, err
	}
	if in.DryRun {
		for _, g := range f.groups {
			f.result.Groups = append(f.result.Groups, finishedGroup(g))
		}
		return f.result, nil
	}
	if err := noreturn.Pass(ctx); err != nil {
		return f.result, err
	}

	// The former home can be asked only while it has its rights.
	report(api.Progress{What: "asking gateway " + in.Name})
	if err := f.releaseCopies(ctx); err != nil {
		return f.result, err
	}
	if err := f.endRights(ctx); err != nil {
		return f.result, err
	}

	for _, g := range f.groups {
		if err := f.settle(ctx, g); err != nil {
			return f.result, err
		}
	}
	return f.result, nil
}

// adoptionWait is how long after its cutover a machine is expected to get a protector at this site.
const adoptionWait = 2 * time.Minute

// awaitAdoptions reads the site. A finish right after the cutover would otherwise leave the machines
// out.
func (f *finishing) awaitAdoptions(ctx context.Context) (err error) {
	isArriving := func(g *rpc.GroupStatus) bool {
		m := g.GetMachine()
		recent := f.proc.Clock.Now().Sub(describe.Time(m.GetLive().GetSince())) < adoptionWait
		awaited := m.GetKind() != "" && m.GetLive().GetCutover() && describe.HomeGateway(g) == f.result.Gateway
		return awaited && recent && !isProtectedHere(g)
	}

	for {
		if f.site, err = readSite(ctx, f.proc, f.cluster, f.clones); err != nil || !slices.ContainsFunc(f.site.all, isArriving) {
			return err
		}
		if err := backoff.Sleep(ctx, cluster.PollInterval); err != nil {
			return err
		}
	}
}

func isProtectedHere(g *rpc.GroupStatus) bool {
	return !describe.HasLeft(g) && describe.HasProtector(g)
}

// findGroups finds no group, and returns no error, if the move is already finished.
func (f *finishing) findGroups(ctx context.Context) error {
	if err := f.awaitAdoptions(ctx); err != nil {
		return err
	}

	gateway := f.result.Gateway
	f.result.Revoked = f.cluster.Contact(gateway) == contact.Revoked

	var failedOver []*rpc.GroupStatus
	for _, g := range f.site.all {
		m := g.GetMachine()
		isMachine := m.GetKind() != "" && m.GetLive() != nil && !describe.Retired(g)
		switch {
		case describe.HomeGateway(g) != gateway, !isMachine && !describe.Served(g):
		case isMachine && !isProtectedHere(g):
			f.note("Machine " + m.GetName() + " is left out, because no gateway of this site protects it yet. When one does, repeat the command.")
		case isMachine && describe.AwayAfterFailover(m) && !f.result.Revoked: // the guard of its original needs the record
			f.note(api.Step("Machine "+m.GetName()+" is left out, because it was failed over. To keep it here, make sure that its original cannot start, "+
				"and repeat the command after", shell.Join("weir", "cluster", "revoke", gateway, "--role", "gateway")))
		case describe.AwayAfterFailover(m):
			failedOver = append(failedOver, g)
		default:
			f.groups = append(f.groups, g)
		}
	}

	f.groups = append(f.groups, failedOver...)
	if len(f.groups) > 0 {
		return nil
	}
	if len(f.result.Notes) > 0 {
		return api.WithAdvice(fmt.Errorf("%w: no group of gateway %s is ready for the end of its move", api.ErrConflict, gateway), f.result.Notes...)
	}

	leftovers := api.Step("to find the outdated disks of a move that is already finished, run on its old gateway", "weir events")
	if !f.result.Revoked {
		return api.WithAdvice(fmt.Errorf("%w: this site has no volumes or machines whose home is gateway %.64q, so there is no move to finish", api.ErrNotFound, gateway),
			api.Step("to list the groups with their gateways", "weir group list"), leftovers)
	}

	f.note(leftovers)
	return nil
}

// forEach calls do for all groups concurrently, with the index of each.
func (f *finishing) forEach(ctx context.Context, do func(ctx context.Context, i int) error) error {
	errs := make([]error, len(f.groups))
	daemon.InParallel(len(errs), func(i int) { errs[i] = do(ctx, i) })
	return cmp.Or(errs...)
}

func groupID(g *rpc.GroupStatus) ident.GroupID {
	id, _ := rpc.ToGroup(g.GetGroup()) // the cluster's IDs are valid
	return id
}

// checkServed has the new home confirm that hosts can use a group there. Otherwise the former home
// may have the best copy.
func (f *finishing) checkServed(ctx context.Context, i int) error {
	g := f.groups[i]
	refuse := func(cause error) error {
		return api.Advise(fmt.Errorf("%w: nothing was changed, because gateway %s does not confirm that it serves %s: %v",
			api.ErrConflict, g.GetGatewayName(), describe.HomeName(g), cause), "repeat the command when that gateway serves the volumes")
	}

	if describe.GatewayGone(f.site.all, g.GetGatewayName()) {
		return refuse(errors.New("it is stopped or unreachable"))
	}

	if g.GetMachine().GetKind() != "" { // its protector has the disks, and findGroups has checked that
		return nil
	}

	in := serveorder.Request{Action: serveorder.Follow, Group: groupID(g), Since: g.GetMachine().GetLive().GetSince()}
	switch reply, err := f.cluster.Ask(ctx, g.GetGatewayName(), in); {
	case errors.Is(err, api.ErrUnavailable):
		return err
	case err != nil:
		return refuse(err)
	case reply.Served == nil:
		return refuse(errors.New("it is still opening the group"))
	}
	return nil
}

// releaseCopies has the former home set its copies aside, and finds out whether it has anything else.
func (f *finishing) releaseCopies(ctx context.Context) error {
	gateway := f.result.Gateway
	if !f.mayAnswer(gateway) {
		f.noteUnreachable()
		return nil
	}

	replies, refusals := make([]serveorder.Reply, len(f.groups)), make([]error, len(f.groups))
	err := f.forEach(ctx, func(ctx context.Context, i int) error {
		replies[i], refusals[i] = f.cluster.Ask(ctx, gateway, serveorder.Request{Action: serveorder.Release, Group: groupID(f.groups[i])})
		if errors.Is(refusals[i], errNoReply) || errors.Is(refusals[i], api.ErrUnavailable) {
			return refusals[i]
		}
		return ctx.Err()
	})
	if errors.Is(err, errNoReply) {
		f.noteUnreachable()
		return nil
	}
	if err != nil {
		return err
	}

	for i, g := range f.groups {
		f.result.Leftovers = append(f.result.Leftovers, replies[i].Leftovers...)
		if g.GetMachine().GetKind() == api.SourceServer {
			f.note("Weir no longer powers the old server " + describe.HomeGroup(g) + " off when it boots, so keep it off the network.")
		}
		if refusals[i] != nil {
			f.noteCopy(g, refusals[i].Error())
		} else if len(replies[i].Leftovers) == 0 {
			f.note(api.Step("Group "+describe.HomeGroup(g)+" is already deleted at "+gateway+". To find its files, run on "+gateway, "weir events"))
		}
	}

	switch groups, _, err := f.GroupsAt(ctx, gateway); {
	case errors.Is(err, api.ErrUnavailable), ctx.Err() != nil:
		return cmp.Or(err, ctx.Err())
	case err != nil:
		f.result.Remains = "it has not listed its groups: " + err.Error()
	case len(groups) > 0:
		f.result.Remains = "it still has " + api.ShortList(groups, describe.NamesMax)
	}
	return nil
}

func (s *Coordinator) mayAnswer(gateway string) bool {
	state := s.cluster.Contact(gateway)
	return state == contact.Online || state == contact.Unknown
}

// GroupsAt asks a gateway for the names of its groups that have volumes, and for the hosts that keep
// them from moving. The cluster learns of a volume only with its first recovery point.
func (s *Coordinator) GroupsAt(ctx context.Context, gateway string) ([]string, []api.AttachedHost, error) {
	if !s.mayAnswer(gateway) {
		return nil, nil, errNoReply
	}

	reply, err := s.cluster.Ask(ctx, gateway, serveorder.Request{Action: serveorder.List})
	return reply.Groups, reply.Hosts, err
}

func (f *finishing) note(text string) { f.result.Notes = append(f.result.Notes, text) }

// noteCopy reports a copy that the former home keeps as a read-only group.
func (f *finishing) noteCopy(g *rpc.GroupStatus, reason string) {
	gateway, name := f.result.Gateway, describe.HomeGroup(g)
	f.note(api.Step(fmt.Sprintf("Gateway %s keeps its copy of group %s: %s. When you need nothing from it, run on %[1]s", gateway, name, reason),
		"weir group delete "+shell.Word(name)))
}

// noteUnreachable reports the copies of a gateway that cannot be asked. A gateway knows of its own
// cutovers, but it learns of a failover only from the cluster, and would keep accepting writes.
func (f *finishing) noteUnreachable() {
	for _, g := range f.groups {
		reason := "it does not answer"
		if describe.AwayAfterFailover(g.GetMachine()) {
			reason += ", and may have writes or volumes that were never sent"
			f.result.Remains = "it may not know of the failover yet, and must be able to learn of it"
		}
		f.noteCopy(g, reason)
	}
}

// endRights takes the groups from the former home for good, and revokes it if nothing needs it.
func (f *finishing) endRights(ctx context.Context) error {
	gateway := f.result.Gateway
	for _, g := range f.groups {
		if err := f.cluster.Withdraw(ctx, groupID(g), gateway); err != nil {
			return err
		}
	}

	if f.result.Revoked {
		f.result.Remains = ""
		return nil
	}

	f.result.Remains = cmp.Or(f.result.Remains, f.otherUse())
	if f.result.Remains != "" {
		return nil
	}

	if err := f.cluster.Revoke(ctx, gateway); err != nil {
		return err
	}
	f.result.Revoked = true
	f.proc.Event("warning", "certificate.revoked", "the certificates of "+gateway+" were revoked, because all its groups have moved")
	return nil
}

// otherUse returns what else the cluster needs the former home for, or "".
func (f *finishing) otherUse() string {
	gateway := f.result.Gateway
	if slices.Contains(f.site.gateways, gateway) {
		return "it is a gateway of the standby site"
	}

	for _, g := range f.site.all {
		belongs := describe.HomeGateway(g) == gateway || g.GetGatewayName() == gateway
		deleted := g.GetContact().GetPolicy().GetRetired() && !describe.Away(g)
		inUse := len(g.GetVolumes()) > 0 && !deleted && !describe.Retired(g)
		if belongs && inUse && !slices.Contains(f.groups, g) {
			return "it still has " + describe.HomeGroup(g)
		}
	}
	return ""
}

// settle records the gateway that has a group as its home.
func (f *finishing) settle(ctx context.Context, g *rpc.GroupStatus) error {
	if !describe.Served(g) {
		if _, err := f.cluster.Ask(ctx, g.GetGatewayName(), serveorder.Request{Action: serveorder.Settle, Group: groupID(g)}); err != nil {
			return fmt.Errorf("gateway %s has not taken %s over yet, so repeat the command: %w", g.GetGatewayName(), describe.HomeName(g), err)
		}

		// The cluster keeps a live place as an outdated copy, unless the place names the new home.
		if _, err := f.cluster.ChangeMachine(ctx, groupID(g), func(m *rpc.MachineRecord) error {
			if m.GetLive().GetSince() == g.GetMachine().GetLive().GetSince() {
				m.Live.Gateway = g.GetGatewayName()
			}
			return nil
		}); err != nil {
			return err
		}
	}

	_, err := f.cluster.ChangeMachine(ctx, groupID(g), func(m *rpc.MachineRecord) error {
		if m.GetLive() == nil && m.GetHome().GetGateway() == g.GetGatewayName() { // a reply was lost
			return nil
		}
		if m.GetLive().GetSince() != g.GetMachine().GetLive().GetSince() {
			return fmt.Errorf("%w: %s has left gateway %s in the meantime", api.ErrConflict, describe.HomeName(g), g.GetGatewayName())
		}

		// The disks stay in the record, so that their node never takes one as a standby disk.
		m.Home = &rpc.MachineHome{Gateway: g.GetGatewayName(), Group: g.GetName(), Disks: m.GetLive().GetDisks()}
		m.Live = nil
		m.SetSighting(f.result.Gateway, "", nil)
		return nil
	})
	if err != nil {
		return err
	}

	done := finishedGroup(g)
	f.result.Groups = append(f.result.Groups, done)
	f.proc.Event("info", "move.finished", fmt.Sprintf("gateway %s is now the home of %s", g.GetGatewayName(), done.Former))
	return nil
}

func finishedGroup(g *rpc.GroupStatus) api.FinishedGroup {
	return api.FinishedGroup{
		ID:      describe.UUID(g.GetGroup()),
		Name:    describe.GroupName(g),
		Former:  describe.HomeName(g),
		Volumes: volumeNames(g),
	}
}
