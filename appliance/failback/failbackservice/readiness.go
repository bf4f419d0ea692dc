package failbackservice

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/failback/restoregroup"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	readinessPoll    = 2 * time.Second
	readinessEvery   = 24 * time.Hour
	readinessRetry   = 10 * time.Second // after a failure, so that the problem ends soon after a repair
	readinessTimeout = 2 * time.Minute
)

// readiness makes a dry run of a failback for each VM that is protected at its home, and for each
// group of attached volumes there.
type readiness struct {
	images *images

	mu      sync.Mutex
	results map[string]dryRun // by the name of the group
}

// dryRun is the latest result for a machine.
type dryRun struct {
	inputs   string // a change makes another dry run due
	next     time.Time
	failed   bool
	obstacle string
}

// Home returns the place of a protected VM for its record in the cluster, with the reason why it
// could not fail back there.
func (s *Manager) Home(machine string) *rpc.MachineHome {
	home := s.c.VMs.Home(machine)
	if home != nil {
		home.FailbackObstacle = s.readiness.result(machine).obstacle
	}
	return home
}

func (r *readiness) result(machine string) dryRun {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.results[machine]
}

func (r *readiness) poll(ctx context.Context) {
	for _, g := range r.images.Groups.Serving() {
		if seen, _, err := r.images.Cluster.LatestOf(g.Path.ID()); err == nil {
			result := r.refresh(ctx, g, seen)
			r.mu.Lock()
			r.results[g.Name] = result
			r.mu.Unlock()
		}
	}
}

// refresh returns the result for a machine, after a new dry run if one is due.
func (r *readiness) refresh(ctx context.Context, g *group.Group, seen *rpc.GroupStatus) dryRun {
	s, m := r.images, seen.GetMachine()
	if m.GetKind() == "" && g.Protector() == nil {
		return r.refreshVolumes(ctx, g, seen)
	}
	if m.GetKind() != api.SourceVM || m.GetLive() != nil || protectorOf(seen) != s.Proc.CertName || m.GetHome().GetGateway() != s.Proc.CertName {
		return dryRun{}
	}

	source, _ := s.VMs.Source(g.Name)
	protection, _ := s.Protections.Protection(g.Name)
	_, busy := g.Gate.InProgress(gate.RestoreMachine, gate.UnfinishedRestore, gate.MachineFailback, gate.Adoption, gate.Cutover)
	if busy || source.Libvirt == "" || protection.Point == nil || m.SightingBy(s.Proc.CertName).GetState() == rpc.SightingLeft {
		return dryRun{}
	}

	inputs := fmt.Sprint(g.Path.ID(), m.GetHome().GetDisks(), source.Exclude)
	for _, v := range seen.GetVolumes() {
		if v.GetPartial() {
			return dryRun{}
		}
		inputs += fmt.Sprint(v.GetName(), v.GetSize())
	}

	last, began := r.result(g.Name), s.Proc.Clock.Now()
	if last.inputs == inputs && began.Before(last.next) {
		return last
	}

	ctx, cancel := context.WithTimeout(ctx, readinessTimeout)
	defer cancel()

	p := failback.Permit{
		Group:   g.Path.ID().String(),
		Machine: g.Name,
		Domain: failback.Domain{
			Libvirt: source.Libvirt,
			UUID:    source.UUID,
			Exclude: source.Exclude,
			Name:    m.GetHome().GetDomain(),
		},
	}

	plan, err := s.inspect(ctx, p, "")
	if err == nil {
		if !plan.Guarded {
			_ = s.forget(p) // a failback that was given up may have left saved blocks; the next dry run tries again
		}
		return dryRun{inputs: inputs, next: began.Add(readinessEvery)}
	}

	next := dryRun{inputs: inputs, failed: true, obstacle: last.obstacle}
	if last.failed { // a single failure may come from a VM that is just being changed
		next.next = began.Add(max(readinessRetry, 20*s.Proc.Clock.Now().Sub(began)))
		if !errors.Is(err, api.ErrUnavailable) { // other checks report that libvirt or the cluster does not answer
			problem := api.ProblemOf(err)
			next.obstacle = fmt.Sprintf("%.600s\n%.600s", strings.Join(strings.Fields(problem.Cause()), " "), problem.Action)
		}
	}

	return next
}

// refreshVolumes is refresh for attached volumes. It also stores the result, because nothing else
// writes their record while they are at home.
func (r *readiness) refreshVolumes(ctx context.Context, g *group.Group, seen *rpc.GroupStatus) dryRun {
	self := g.Proc.CertName
	if seen.GetGatewayName() != self || seen.GetMachine().GetLive() != nil || g.Diverged.Get() != nil || len(g.Path.Volumes()) == 0 {
		return dryRun{}
	}

	result := r.result(g.Name)
	if now := g.Proc.Clock.Now(); !now.Before(result.next) {
		result = dryRun{next: now.Add(readinessRetry)} // the check only lists a directory
		if err := restoregroup.CheckReady(g); err != nil {
			result.obstacle = fmt.Sprintf("%.600s\nfree space in the gateway's data directory", err)
		}
	}

	if recorded := seen.GetMachine().GetHome().GetFailbackObstacle(); (recorded == "") == (result.obstacle == "") {
		return result
	}

	_, _ = g.Cluster.ChangeMachine(ctx, g.Path.ID(), func(m *rpc.MachineRecord) error { // the next poll tries again
		if m.Live == nil && m.Kind == "" {
			m.Home = &rpc.MachineHome{Gateway: self, FailbackObstacle: result.obstacle}
		}
		return nil
	})

	return result
}
