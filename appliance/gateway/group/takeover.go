package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

var errFailedOver = fmt.Errorf("it was failed over, which the setting takeover does not undo: %w", rpc.ErrOwned)

// provider returns the connection through which the shipper opens its sessions.
func (g *Group) provider(f Record) replicate.Provider {
	h := newHandovers(g, f.Force && f.Act != ActNone)
	if f.Act == ActNone && g.act(f) == replicate.Takeover {
		return unattendedTakeover{h, rpc.NewProviderClient(g.client)}
	}
	return h
}

// unattendedTakeover is a provider that takes a group from another gateway, but never from a
// failover.
type unattendedTakeover struct {
	*handovers
	calls rpc.ProviderClient
}

func (t unattendedTakeover) OpenSession(ctx context.Context, q replicate.SessionRequest) (replicate.Session, error) {
	if !q.Takeover {
		return t.handovers.OpenSession(ctx, q)
	}

	// The group may be this gateway's already. Otherwise the refusal shows that the cluster has a
	// leader, and so a current status.
	q.Takeover = false
	if s, err := t.handovers.OpenSession(ctx, q); !errors.Is(err, rpc.ErrOwned) && !errors.Is(err, rpc.ErrForgotten) {
		return s, err
	}

	st, err := t.calls.Status(ctx, &rpc.StatusRequest{Only: q.Group.UUID[:]})
	if err != nil {
		return replicate.Session{}, err
	}

	seen := cluster.GroupByID(st, q.Group.String())
	if describe.FailedOver(seen) || seen.GetMachine().GetLive() != nil {
		return replicate.Session{}, errFailedOver
	}
	if q.Holder, err = rpc.ToUUID(seen.GetGateway()); err != nil {
		return replicate.Session{}, fmt.Errorf("%w: the node does not know the group's owner yet", rpc.ErrNoQuorum)
	}

	q.Takeover = true
	return t.handovers.OpenSession(ctx, q)
}

// powerOffGrace is how long a node may take to notice that a machine was shut down.
const powerOffGrace = 6 * time.Second

// ConfirmReturn refuses a decision that would bring the group's machine back while it runs at the
// standby site. With a.Force it ends that live place instead, whose node then reports a second
// copy. While the cluster is unreachable the decision is accepted, and the cluster refuses it
// later.
func (g *Group) ConfirmReturn(ctx context.Context, a api.GroupAct) error {
	if g.Cluster.Outage() != nil || len(a.Disks) > 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, powerOffGrace)
	defer cancel()

	var refusal error
	for {
		_, err := g.Cluster.ChangeMachine(ctx, g.Path.ID(), func(m *rpc.MachineRecord) error {
			refusal = nil
			switch onlyCopy := a.Act == api.ActRestore && m.GetKind() != ""; {
			case !m.GetLive().GetRunning() || m.GetHome().GetGateway() != g.Proc.CertName || onlyCopy:
			case a.Force:
				m.Live = nil
			default:
				refusal = api.Advise(fmt.Errorf("%w: group %s was not changed, because its machine is running at %s", api.ErrConflict, g.Name, describe.LivePlace(m).Text()),
					"to continue without what it has written there, shut it down and repeat the command; if that node is lost, add --force")
			}
			return nil
		})
		if refusal == nil || err != nil || backoff.Sleep(ctx, daemon.ProgressInterval) != nil {
			return refusal
		}
	}
}
