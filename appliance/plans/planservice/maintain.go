package planservice

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// maintain checks the readiness of this node's plans and removes what no run needs any more, until
// ctx ends.
func (s *Service) maintain(ctx context.Context) {
	var tidied time.Time
	watches := map[string]*planWatch{}
	for backoff.Sleep(ctx, maintainPoll) == nil {
		all, _ := s.store.cached()
		groups := groupsOf(s.cluster.CachedStatus())
		for _, p := range s.resolved(all, groups) {
			if r := p.lastRecovery(); r != nil && r.Node == s.node() {
				s.recordDomains(ctx, r, groups, false)
			}
			if watches[p.name()] == nil {
				watches[p.name()] = &planWatch{nics: nicCache{}, changed: time.Now()}
			}
			if p.Node != s.node() || !s.checkDue(ctx, p, groups, watches[p.name()]) {
				continue
			}

			clear(watches[p.name()].nics)
			if _, err := s.renewReadiness(ctx, p.name()); err != nil && ctx.Err() == nil {
				s.proc.Log.Warn("cannot check the readiness of a recovery plan", "plan", p.name(), "err", err)
			}
		}

		if time.Since(tidied) > checkEvery && s.cluster.LocalPlans().Version() > 0 {
			tidied = time.Now()
			s.tidy(ctx)
		}
	}
}

// planWatch is what maintain remembers about a plan.
type planWatch struct {
	nics    nicCache
	changed time.Time // when the plan was last ready, or its basis last changed
}

// checkDue reports whether the stored readiness of p is outdated. A new problem is often part of a
// change that is still going on, so it is checked again soon, and then at growing intervals.
func (s *Service) checkDue(ctx context.Context, p *plan, groups groupSet, w *planWatch) bool {
	age := s.proc.Clock.Now().Sub(p.Readiness.Checked).Abs()
	switch {
	case p.newest(func(r *runRecord) bool { return r.Kind == api.RunDrill && r.unfinished() }) != nil:
		return age >= checkStale-checkEvery // a drill's machines use the memory that the check would look for
	case len(groups) > 0 && s.basis(ctx, &p.planRecord, groups, w.nics) != p.Basis:
		w.changed = time.Now()
		return true
	case p.Readiness.Ready():
		w.changed = time.Now()
		return age >= checkEvery
	}

	return age >= min(time.Since(w.changed)/2, recheckEvery)
}

// nicCache has the network interfaces of machines, by group ID.
type nicCache map[string]cachedNICs

type cachedNICs struct {
	head int64 // the time of the point
	nics []api.MachineNIC

	unusable bool // checkUsable has an objection
}

// basis returns a digest of those inputs of a readiness check that are cheap to watch: the machines
// to start, and their networks.
func (s *Service) basis(ctx context.Context, p *planRecord, groups groupSet, cache nicCache) string {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	digest, toStart, definitions := sha256.New(), s.toStart(p, groups), map[string]api.MachineDefinition{}
	for _, m := range toStart.Machines {
		id := p.GroupIDs[m.Group]
		g := groups[id]
		if g == nil {
			continue
		}

		// Attached volumes get new points all the time, and no round changes their definition.
		if c, known := cache[id]; !known || c.head != g.GetHeadTime() && g.GetMachine().GetKind() != "" {
			if machine, err := s.newestMachine(ctx, g); err == nil { // the check reports an error
				cache[id] = cachedNICs{g.GetHeadTime(), machine.Definition.NICs, len(machine.Incomplete) > 0 || machine.Definition.Unbootable}
			}
		}

		definitions[m.Group] = api.MachineDefinition{NICs: cache[id].nics}
		fmt.Fprintln(digest, id, m.Start, cache[id].unusable, slices.ContainsFunc(g.GetVolumes(), (*rpc.VolumeState).GetPartial))
	}

	fmt.Fprintln(digest, len(p.Plan.Machines), s.hypervisors.CheckNetworks(ctx, toStart, definitions))
	if slices.ContainsFunc(toStart.Machines, isServed) {
		fmt.Fprintln(digest, s.gatewayStates())
	}
	return fmt.Sprintf("%.8x", digest.Sum(nil))
}
