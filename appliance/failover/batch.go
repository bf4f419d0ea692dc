package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/dustin/go-humanize/english"
	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// parallelGroups is the number of groups whose disks are prepared at a time, so that a slow disk
// does not hold up all other machines.
const parallelGroups = 8

// Failover implements admin.Failovers.
func (s *Coordinator) Failover(ctx context.Context, in api.FailoverRequest, report func(api.Progress)) (api.Failover, error) {
	site, err := readSite(ctx, s.proc, s.cluster, s.clones)
	if err != nil {
		return api.Failover{}, err
	}

	g, err := site.group(in.Group)
	if err != nil {
		return api.Failover{}, err
	}

	options := api.FailoverGroupsRequest{
		Disks:       in.Disks,
		Without:     in.Without,
		Force:       in.Force,
		SkipCompare: in.SkipCompare,
	}

	done, err := s.run(ctx, site, []*rpc.GroupStatus{g}, batchRequest{FailoverGroupsRequest: options}, report)
	if err != nil {
		return api.Failover{}, err
	}
	return done[0], nil
}

// FailoverGroups implements admin.Failovers.
func (s *Coordinator) FailoverGroups(ctx context.Context, in api.FailoverGroupsRequest, report func(api.Progress)) ([]api.Failover, error) {
	return s.failOver(ctx, batchRequest{FailoverGroupsRequest: in}, report)
}

// FenceToServe is the first half of FailoverGroups with in.Serve. It chooses the gateways and
// fences the groups, but serves nothing yet.
func (s *Coordinator) FenceToServe(ctx context.Context, in api.FailoverGroupsRequest, report func(api.Progress)) ([]api.Failover, error) {
	in.Serve = true
	return s.failOver(ctx, batchRequest{FailoverGroupsRequest: in, onlyFence: true}, report)
}

// ServeMoved is FailoverGroups with in.Serve for groups whose cutover has just detached in.Disks.
func (s *Coordinator) ServeMoved(ctx context.Context, in api.FailoverGroupsRequest, report func(api.Progress)) ([]api.Failover, error) {
	in.Serve = true
	return s.failOver(ctx, batchRequest{FailoverGroupsRequest: in, unwritten: true}, report)
}

// batchRequest is a request with the options that only plans use.
type batchRequest struct {
	api.FailoverGroupsRequest
	onlyFence bool
	unwritten bool // the disks still equal the newest point
}

func (s *Coordinator) failOver(ctx context.Context, in batchRequest, report func(api.Progress)) ([]api.Failover, error) {
	if in.Gateway != "" && !in.Serve {
		return nil, fmt.Errorf("%w: --gateway needs --serve", api.ErrInvalid)
	}
	if in.Serve && len(in.Without) > 0 {
		return nil, fmt.Errorf("%w: a gateway serves all volumes of a group, so --without cannot be combined with --serve", api.ErrInvalid)
	}

	site, err := readSite(ctx, s.proc, s.cluster, s.clones)
	if err != nil {
		return nil, err
	}
	if in.At == api.LatestPoint && !s.isSnapshot(ctx, site, in.FailoverGroupsRequest) {
		in.At = ""
	}
	if in.At != "" || !in.Time.IsZero() || len(in.Points) > 0 {
		site = site.withEmptied(in.Groups)
	}

	groups, err := site.selectGroups(in.Groups, in.Serve)
	if err != nil {
		return nil, err
	}
	return s.run(ctx, site, groups, in, report)
}

// isSnapshot reports whether one of the requested groups may have a snapshot whose name is in.At.
func (s *Coordinator) isSnapshot(ctx context.Context, site standbySite, in api.FailoverGroupsRequest) bool {
	groups, _ := site.selectGroups(in.Groups, in.Serve) // the caller reports the error
	return slices.ContainsFunc(groups, func(g *rpc.GroupStatus) bool {
		id, _ := rpc.ToGroup(g.GetGroup())
		p, err := s.cluster.FindPoint(ctx, id, in.At)
		return err != nil || p.GetName() == in.At
	})
}

// batch is the failovers of one request.
type batch []*failover

// run checks all groups before it changes anything, and fences all before it prepares a disk, so
// that the machines of an application stop replicating at nearly the same time.
func (s *Coordinator) run(ctx context.Context, site standbySite, groups []*rpc.GroupStatus, in batchRequest, report func(api.Progress)) ([]api.Failover, error) {
	b, err := s.newBatch(ctx, site, groups, in.FailoverGroupsRequest, report)
	if err != nil {
		return nil, err
	}

	if !in.DryRun {
		for _, f := range b {
			op := gate.Op{Kind: gate.Failover, Subject: f.plan.ID}
			if _, err := s.gate.Supersede(ctx, op); err != nil {
				return nil, err
			}
			var end func()
			if ctx, end, err = s.gate.Begin(ctx, op); err != nil {
				return nil, err
			}
			defer end()
		}

		if site, err = readSite(ctx, s.proc, s.cluster, s.clones); err != nil { // another failover may have ended before the gate was passed
			return nil, err
		}

		for _, f := range b {
			if err := f.load(site); err != nil {
				return nil, err
			}
		}
	}

	if in.Serve {
		return s.serve(ctx, b, in)
	}
	if err := s.checkAndExecute(ctx, b, in.FailoverGroupsRequest); err != nil {
		return nil, err
	}
	return s.results(ctx, b), nil
}

// checkAndExecute fails the groups over, unless the request is a dry run or one of them is refused.
func (s *Coordinator) checkAndExecute(ctx context.Context, b batch, in api.FailoverGroupsRequest) error {
	if err := s.check(ctx, b, in); err != nil || in.DryRun {
		return err
	}
	pending := b.pending()
	for _, f := range pending {
		if err := f.prepare(ctx); err != nil {
			return err
		}
	}
	return pending.execute(ctx)
}

// newBatch returns a failover for each group, with the disks and exclusions that concern its
// volumes.
func (s *Coordinator) newBatch(ctx context.Context, site standbySite, groups []*rpc.GroupStatus, in api.FailoverGroupsRequest, report func(api.Progress)) (batch, error) {
	var b batch
	var reporting sync.Mutex
	owners := make(map[string][]string) // names of groups, by volume
	for _, g := range groups {
		if err := describe.CheckNotRetired(g); err != nil {
			return nil, err
		}

		f := &failover{
			proc:    s.proc,
			cluster: s.cluster,
			in: api.FailoverRequest{
				Group:       describe.UUID(g.GetGroup()),
				Disks:       map[string]string{},
				Force:       in.Force,
				SkipCompare: in.SkipCompare,
			},
			serve: in.Serve,
		}

		name := describe.GroupName(g)
		f.report = func(p api.Progress) {
			reporting.Lock()
			defer reporting.Unlock()
			if len(groups) > 1 {
				p.What = name + ": " + p.What
			}
			report(p)
		}

		if err := f.load(site); err != nil {
			return nil, err
		}
		if err := f.choosePoint(ctx, in); err != nil {
			return nil, err
		}

		for _, v := range f.volumes() {
			volume := v.GetName()
			owners[volume] = append(owners[volume], name)
			if place, ok := in.Disks[volume]; ok {
				f.in.Disks[volume] = place
			}
			if slices.Contains(in.Without, volume) {
				f.in.Without = append(f.in.Without, volume)
			}
		}

		if err := f.load(site); err != nil { // with the disks and exclusions
			return nil, err
		}

		b = append(b, f)
	}

	for id := range in.Points {
		if !slices.ContainsFunc(b, func(f *failover) bool { return f.plan.ID == id }) {
			return nil, fmt.Errorf("%w: a point is given for %q, which is not the UUID of one of the groups", api.ErrInvalid, id)
		}
	}

	for _, volume := range slices.AppendSeq(slices.Clone(in.Without), maps.Keys(in.Disks)) {
		switch names := owners[volume]; {
		case len(names) == 0:
			return nil, fmt.Errorf("%w: volume %q in %s", api.ErrNotFound, volume, b.names())
		case len(names) > 1:
			return nil, api.Advise(fmt.Errorf("%w: groups %s each have a volume %s", api.ErrConflict, strings.Join(names, " and "), volume),
				"fail them over with separate commands")
		}
	}

	return b, nil
}

// check plans the clones, and returns why the request is refused, for all groups at once.
// A dry run may look at a gateway that is still online.
func (s *Coordinator) check(ctx context.Context, b batch, in api.FailoverGroupsRequest) error {
	var problems, advice []string
	var first error
	b = b.pending()
	for _, f := range b {
		errs := []error{f.planClone(ctx, in)}
		if errs[0] == nil {
			errs = f.missingDisks(true)
		}
		err := s.checkIdle(f)
		if err == nil {
			err = f.allowed()
		}
		if err != nil && !in.DryRun {
			errs = []error{err}
		}
		if err := f.checkOneCopy(); err != nil {
			errs = []error{err}
		}

		for _, err := range errs {
			first = cmp.Or(first, err)
			p := api.ProblemOf(err)
			if detail := p.Cause(); !slices.Contains(problems, detail) {
				problems = append(problems, detail)
			}
			if !slices.Contains(advice, p.Action) {
				advice = append(advice, p.Action)
			}
		}
	}

	switch len(problems) {
	case 0:
		return s.checkSpace(ctx, b)
	case 1:
		return first
	}

	return api.Advise(&refusals{problems}, "%s", api.Steps(advice...))
}

// refusals is the error of a failover that is refused for several causes.
type refusals struct{ causes []string }

func (r *refusals) Causes() []string { return r.causes }
func (r *refusals) Unwrap() error    { return api.ErrConflict }

func (r *refusals) Error() string {
	return fmt.Sprintf("%v: nothing was failed over:\n%s", api.ErrConflict, strings.Join(r.causes, "\n"))
}

func (s *Coordinator) checkIdle(f *failover) error {
	if f.in.Force {
		return nil
	}
	return s.gate.Check(gate.Op{Kind: gate.StartAtStandby, Subject: f.plan.ID})
}

// pending returns the failovers that are not settled.
func (b batch) pending() batch { return slices.DeleteFunc(slices.Clone(b), (*failover).settled) }

// execute fences the groups and releases their disks. A group that fails does not stop the others.
func (b batch) execute(ctx context.Context) error {
	errs := make([]error, len(b))
	for i, f := range b {
		errs[i] = f.fence(ctx)
	}

	var work errgroup.Group
	work.SetLimit(parallelGroups)

	for i, f := range b {
		if errs[i] == nil {
			work.Go(func() error {
				errs[i] = f.finish(ctx)
				return nil
			})
		}
	}

	_ = work.Wait() // the results are in errs
	var done batch
	for i, f := range b {
		if errs[i] == nil {
			done = append(done, f)
		}
	}

	err := errors.Join(errs...)
	if err != nil && len(done) > 0 {
		return fmt.Errorf("%w\nthe failover of %s is complete; repeat the command for only those groups to list their disks", err, done.names())
	}
	return err
}

func (s *Coordinator) results(ctx context.Context, b batch) []api.Failover {
	out := make([]api.Failover, len(b))
	daemon.InParallel(len(b), func(i int) {
		out[i] = b[i].plan
		out[i].Journal = b[i].journal
		out[i].Coverage = b[i].coverage
		out[i].Suspect = api.IsSuspect(s.cluster.SuspectPoints(ctx, b[i].group.GetGroup()), out[i].Point.Time)
		out[i].LostRanges = s.lostRanges(ctx, b[i].site, b[i].group, out[i])
	})
	return out
}

func (b batch) names() string {
	var names []string
	for _, f := range b {
		names = append(names, f.plan.Name)
	}
	return english.PluralWord(len(b), "group", "") + " " + strings.Join(names, ", ")
}
