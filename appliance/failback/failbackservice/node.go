package failbackservice

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// statusPoll is the interval at which a task looks at the cached status.
const statusPoll = 500 * time.Millisecond

// nodeTasks does the tasks of the node at which a failback was started.
type nodeTasks struct{ Components }

func (n nodeTasks) execute(ctx context.Context, o failback.Order, report func(api.Progress)) (result failback.Result, err error) {
	switch o.Task {
	case failback.Prepare:
		return n.prepare(ctx, o)
	case failback.HandOver:
		err = n.handOver(ctx, o)
	case failback.TakeBack:
		err = n.takeBack(ctx, o)
	case failback.Recycle:
		err = n.recycle(ctx, o, report)
	case failback.Tidy:
		err = n.tidy(ctx, o)
	default:
		err = fmt.Errorf("a node has no task %q", o.Task)
	}

	return result, err
}

// grantFailedOver lets the gateways of this node's site take the VMs that it has failed over. The
// gateway on a VM's host then protects it.
func (n nodeTasks) grantFailedOver(ctx context.Context) {
	type grant struct{ group, gateway string }
	granted := map[grant]uint64{} // the term of the failover
	for backoff.Sleep(ctx, statusPoll) == nil {
		st, _, _ := n.Cluster.Latest()
		for _, gateway := range describe.StandbyGateways(st, n.Proc.CertName) {
			for _, g := range st.GetGroups() {
				if !awaitsAdoption(g, n.Proc.CertName) {
					continue
				}
				if key := (grant{describe.UUID(g.GetGroup()), gateway}); granted[key] != g.GetTerm() && n.grant(ctx, key.group, gateway, true) == nil {
					granted[key] = g.GetTerm()
				}
			}
		}
	}
}

func (n nodeTasks) grant(ctx context.Context, group, gateway string, allow bool) error {
	id, err := groupID(group)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	_, err = rpc.NewRightsClient(n.Cluster.Conn).Grant(ctx, &rpc.GrantRequest{
		Group:    id.UUID[:],
		Gateway:  gateway,
		Withdraw: !allow,
	})
	if !allow && errors.Is(err, rpc.ErrUnknown) || allow && errors.Is(err, rpc.ErrInUse) { // it has no right, or still counts as the owner
		return nil
	}
	return apierr.FromCluster(err)
}

func (n nodeTasks) prepare(ctx context.Context, o failback.Order) (result failback.Result, err error) {
	if err := n.grant(ctx, o.Group, o.Home, true); err != nil {
		return result, err
	}

	g, err := n.awaitProtector(ctx, o)
	if err != nil {
		return result, err
	}

	base, err := n.basePoint(ctx, o, g.GetMachine().GetLive())
	if err != nil {
		return result, err
	}
	if result.Volumes, err = n.volumesAt(ctx, base); err != nil {
		return result, err
	}
	if result.Protector, result.Base = g.GetGatewayName(), base.GetName(); result.Base != "" {
		return result, n.pinBase(ctx, o, base) // that snapshot may expire
	}

	result.Base = baseName(o)
	return result, n.namePoint(ctx, base, result.Base)
}

// adoptionWait is how long a gateway at the standby site may take to notice a VM.
const adoptionWait = time.Minute

// awaitProtector returns the group once a gateway at the standby site has committed a round.
func (n nodeTasks) awaitProtector(ctx context.Context, o failback.Order) (*rpc.GroupStatus, error) {
	for began, readable := time.Now(), false; ; {
		st, _, _ := n.Cluster.Latest()
		g := cluster.GroupByID(st, o.Group)
		node := g.GetMachine().GetLive().GetNode()
		unprotected := fmt.Errorf("%w: no gateway at the standby site protects machine %s, so its changes cannot be copied", api.ErrConflict, o.Name)
		switch protector := protectorOf(g); {
		case st == nil:
		case o.Served && serverOf(g, o.Home) == "":
			return nil, errNotServed(g)
		case o.Served:
			return g, nil
		case g.GetMachine().GetLive() == nil || protector == o.Home:
			return nil, errMoved(o)
		case protector != "":
			return g, nil
		case !describe.HasLeft(g): // a gateway has taken the group, and is reading the disks
		case len(describe.StandbyGateways(st, node)) == 0:
			return nil, api.Advise(unprotected, "%s", api.Step("run a gateway on the machine's host, and put it into the node's site", "weir cluster site standby GATEWAY --node "+shell.Word(node)))
		case time.Since(began) > adoptionWait:
			return nil, api.Advise(unprotected, "%s", api.Step("check that it is running; then run on the VM's host", "weir protect vm DOMAIN --adopt"))
		case !readable:
			var err error
			if readable, err = n.useFilledDisks(ctx, g.GetMachine().GetLive()); err != nil { // a running VM does not need it
				n.Proc.Log.Warn("cannot give a domain the disks that its clone has filled", "machine", o.Name, "err", err)
			}
		}

		if err := backoff.Sleep(ctx, statusPoll); err != nil {
			return nil, err
		}
	}
}

func errMoved(o failback.Order) error {
	return fmt.Errorf("%w: machine %s was failed over again or taken over after the failback began; to give the failback up, run it at a node with --cancel --force", api.ErrConflict, o.Name)
}

func baseName(o failback.Order) string { return "failback-" + o.Failback }

// basePoint returns the point of the failover. If retention has deleted it, any other point serves,
// but more blocks are saved.
func (n nodeTasks) basePoint(ctx context.Context, o failback.Order, live *rpc.MachinePlace) (*rpc.PointInfo, error) {
	p, err := n.point(ctx, o.Group, baseName(o), "")
	if start := live.GetPoint(); errors.Is(err, api.ErrNotFound) && start != nil {
		p, err = n.point(ctx, o.Group, fmt.Sprint(start.GetEnd()), start.GetDigest())
	} else if errors.Is(err, api.ErrNotFound) && o.Served {
		p, err = n.replacedPoint(ctx, o)
	}
	if errors.Is(err, api.ErrNotFound) {
		p, err = n.point(ctx, o.Group, api.LatestPoint, "")
	}
	return p, err
}

func (n nodeTasks) namePoint(ctx context.Context, p *rpc.PointInfo, name string) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	_, err := n.Cluster.Calls.NamePoint(ctx, &rpc.NamePointRequest{Point: p.GetPoint(), Name: name})
	return apierr.FromCluster(err)
}

// derivedID returns the same ID in every attempt of a task.
func derivedID(o failback.Order, purpose string) ident.UUID {
	hash := sha256.Sum256([]byte(o.Failback + o.Group + purpose))
	return ident.UUID(hash[:16])
}

func (n nodeTasks) pinBase(ctx context.Context, o failback.Order, base *rpc.PointInfo) error {
	point, err := rpc.ToPoint(base.GetPoint())
	pins, id := n.Pins.ForClones(), derivedID(o, "base")
	if err == nil {
		err = pins.Unpin(ctx, id) // an earlier attempt may have chosen another point
	}
	if err == nil {
		err = pins.Pin(ctx, id, point, "the unsent writes of machine "+o.Name)
	}
	return apierr.FromCluster(err)
}

// releaseBase removes the pin or the name of the base point, unless saved writes need it.
func (n nodeTasks) releaseBase(ctx context.Context, o failback.Order) error {
	needed := len(o.Unsent.Files) > 0 && o.Unsent.Snapshot == o.Base
	if needed && !o.Served { // the home gateway of attached volumes has its own pin
		return nil
	}
	if err := n.Pins.ForClones().Unpin(ctx, derivedID(o, "base")); err != nil || needed {
		return apierr.FromCluster(err)
	}

	base, err := n.point(ctx, o.Group, baseName(o), "")
	if err == nil {
		err = n.namePoint(ctx, base, "")
	}
	if errors.Is(err, api.ErrNotFound) || errors.Is(err, rpc.ErrInUse) { // a locked point keeps its name
		return nil
	}
	return err
}

func (n nodeTasks) handOver(ctx context.Context, o failback.Order) error {
	id, err := groupID(o.Group)
	if err != nil {
		return err
	}

	_, err = n.Cluster.ChangeMachine(ctx, id, func(m *rpc.MachineRecord) error {
		if live := m.GetLive(); live != nil && (live.GetTerm() != o.Place.Term || live.GetClone() != "" && live.GetClone() != o.Place.Clone) {
			return errMoved(o)
		}
		m.Live = nil
		if m.GetVersion() != 0 && m.GetHome().GetGateway() != o.Home {
			m.Home = &rpc.MachineHome{Gateway: o.Home}
		}
		return nil
	})
	return err
}

// takeBack reverses handOver. The cluster has kept the machine's place as a former one.
func (n nodeTasks) takeBack(ctx context.Context, o failback.Order) error {
	id, err := groupID(o.Group)
	if err != nil {
		return err
	}

	st, err := n.Cluster.RefreshGroup(ctx, id)
	if err != nil {
		return err
	}
	if cluster.GroupByID(st, o.Group).GetGatewayName() != o.Protector {
		return errMoved(o)
	}

	_, err = n.Cluster.ChangeMachine(ctx, id, func(m *rpc.MachineRecord) error {
		switch i := slices.IndexFunc(m.Former, func(p *rpc.MachinePlace) bool {
			return p.GetTerm() == o.Place.Term && (p.GetClone() == "" || p.GetClone() == o.Place.Clone)
		}); {
		case m.Live != nil && m.Live.GetTerm() == o.Place.Term:
		case m.Live == nil && o.Served && o.Place.Term == 0: // the record had no place
		case m.Live != nil || i < 0:
			return errMoved(o)
		default:
			m.Live = m.Former[i]
			m.Former = slices.Delete(m.Former, i, i+1)
		}

		return nil
	})
	return err
}

// tidy removes the name and the rights that only the failback has needed, and completes the standby
// disks.
func (n nodeTasks) tidy(ctx context.Context, o failback.Order) error {
	if err := n.releaseBase(ctx, o); err != nil {
		return err
	}

	id, err := groupID(o.Group)
	if err != nil {
		return err
	}

	st, err := n.Cluster.RefreshGroup(ctx, id)
	g := cluster.GroupByID(st, o.Group)
	if err != nil || g == nil {
		return err
	}

	if o.Served {
		if err := n.removeSnapshots(ctx, o); err != nil {
			return err
		}
	}

	others := append(describe.StandbyGateways(st, n.Proc.CertName), o.Protector)
	if o.Canceled {
		others = []string{o.Home}
	} else if err := n.addNewDisks(ctx, o, g); err != nil {
		return err
	}

	for _, gateway := range others {
		if gateway != g.GetGatewayName() && gateway != g.GetMachine().GetHome().GetGateway() && gateway != n.homeOf(g) {
			revokeErr := n.grant(ctx, o.Group, gateway, false)
			err = errors.Join(err, revokeErr)
		}
	}

	if o.Plan != "" && !o.Canceled {
		_, _ = n.Plans.CheckPlan(ctx, o.Plan) // otherwise the next periodic check renews its readiness
	}
	return err
}
