package group

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
)

// health returns the health of the write path and the shipper.
func (s *groupStatus) health() api.Health {
	switch err := s.group.Diverged.Get(); {
	case s.group.Moved():
		return api.Health{State: api.HealthOK}
	case err != nil:
		if e := s.group.DescribeRelocation(); e != nil {
			return api.Health{State: api.HealthDegraded, Reason: "the group is read-only: it was failed over", Action: e.Action()}
		}
		return api.Health{State: api.HealthDegraded, Reason: "the group is read-only: " + err.Error(), Action: divergenceAdvice(s.group.Name, err)}
	}
	if err := s.group.Path.Err(); err != nil {
		return api.Health{State: api.HealthFailed, Reason: "writes are refused: " + err.Error(),
			Action: "look at the disk under the data folder; a restart recovers the log"}
	}
	if h := s.group.Reverter.Health(); h.State != api.HealthOK {
		return h
	}
	if h := s.spaceHealth(); h.State != api.HealthOK {
		return h
	}
	if h := s.group.damageHealth(); h.State != api.HealthOK && s.shipped.Damage == nil {
		return h
	}
	if s.group.Shipper == nil {
		return api.Health{State: api.HealthOK}
	}
	if h := s.group.Shared.renewals.Health(s.group.Cluster); h.State != api.HealthOK {
		return h
	}
	st := s.shipped
	if st.Damage != nil {
		return api.Health{State: api.HealthDegraded, Reason: "replication stands still: " + st.Damage.Error(), Action: replicate.DamageAdvice}
	}
	if h := s.group.Cluster.FaultHealth(api.FaultMajority); h.State != api.HealthOK {
		return h
	}
	if o := s.group.Cluster.Outage(); o.Unreached() && replicationWord(st.State) == "on" {
		h := cluster.OutageHealth(o)
		if s.group.Path.SyncStatus().Degraded {
			h.Reason += "; " + syncDegraded
		}
		return h
	}
	if h := s.group.Cluster.FaultHealth(api.FaultNodeFull, api.FaultBucket); h.State != api.HealthOK && errors.Is(st.Refused, rpc.ErrFull) {
		h.Reason = "the provider takes in no points: " + h.Reason
		return h
	}
	if h := refusedHealth(cmp.Or(st.Refused, stalled(s.group.client.RetryReason()))); h.State != api.HealthOK {
		return h
	}
	if h := wentBackHealth(st); h.State != api.HealthOK {
		return h
	}
	if s.group.Path.SyncStatus().Degraded {
		return api.Health{State: api.HealthDegraded, Reason: syncDegraded,
			Action: "look at the providers and at the network; it waits again when commits keep up"}
	}
	switch st.State {
	case replicate.Blocked:
		return api.Health{State: api.HealthDegraded, Reason: "replication waits for an operator: " + st.Reason,
			Action: "decide which side is right: weir group restore or weir group overwrite"}
	case replicate.Connecting:
		if st.Reason != "" {
			return api.Health{State: api.HealthDegraded, Reason: "no session with the provider: " + st.Reason,
				Action: "it is tried again by itself; look at the providers and at the network"}
		}
	case replicate.Fenced, replicate.Stopped:
		return api.Health{State: api.HealthFailed, Reason: "replication has stopped: " + st.Reason}
	}
	return api.Health{State: api.HealthOK}
}

const syncDegraded = "flushes are answered before they are committed, although the group is in mode sync"

// fullGrace is how long writes may wait for space in the log before the group counts as degraded.
const fullGrace = 2 * time.Second

// spaceHealth returns degraded health if the disk or the write log has no space for writes.
func (s *groupStatus) spaceHealth() api.Health {
	switch p := s.pending; {
	case p.NoSpace != "":
		return api.Health{State: api.HealthDegraded, Reason: "the disk of the data folder has no room for what hosts write: " + p.NoSpace,
			Action: "make room there, have hosts discard what they do not need (fstrim), or keep fewer points if their store is on that disk; it goes on by itself"}
	case !p.FullSince.IsZero() && time.Since(p.FullSince) > fullGrace && s.group.Shipper != nil:
		return api.Health{State: api.HealthDegraded, Reason: "the write log is full: writes wait, and fail when that takes too long",
			Action: "make room on the disk of the data folder, or have hosts write less; a larger --log-budget gives more time"}
	}
	return api.Health{State: api.HealthOK}
}

// errUnreached says that no provider has answered.
var errUnreached = errors.New("none is reached")

// stalled returns the reason why calls to the cluster have been failing for longer than an election takes, or nil.
func stalled(t rpc.RetryReason) error {
	switch {
	case t.Err == nil || time.Since(t.Since) < cluster.ElectionGrace:
		return nil
	case t.Quorum:
		return fmt.Errorf("%w: %w", rpc.ErrNoQuorum, t.Err)
	}
	return fmt.Errorf("%w: %s", errUnreached, rpc.Cause(t.Err))
}

// refusedHealth explains why the provider accepts no points, and what the operator can do.
func refusedHealth(refused error) api.Health {
	h := api.Health{State: api.HealthDegraded}
	switch {
	case errors.Is(refused, rpc.ErrQuota):
		h.Reason, h.Action = "the provider takes in no more of the group: ", QuotaAdvice
	case errors.Is(refused, rpc.ErrFull):
		h.Reason, h.Action = "the provider takes in no points: ", "make room on the disks of the provider nodes, delete snapshots, or shorten retention; it goes on by itself"
	case errors.Is(refused, rpc.ErrNoQuorum):
		h.Reason, h.Action = "the provider takes in no points: ", "start the provider nodes that do not answer (weir cluster status); it goes on by itself"
	case errors.Is(refused, errUnreached):
		h.Reason, h.Action = "the provider takes in no points: ", "look at the providers and at the network; it is tried again by itself"
	default:
		return api.Health{State: api.HealthOK}
	}
	h.Reason += refused.Error()
	return h
}

// QuotaAdvice is the advice for a group that has reached its quota.
const QuotaAdvice = "raise it with weir group quota, delete snapshots, or shorten retention; it goes on by itself"

// grantedTerm is the newest term that the cluster has granted this gateway for a group. A cluster that does not know this term was
// restored to an earlier state.
type grantedTerm struct {
	Group ident.GroupID `json:"group"`
	Term  uint64        `json:"term"`
}

func (s *grantedTerm) termOf(g ident.GroupID) uint64 {
	if s == nil || s.Group != g {
		return 0
	}
	return s.Term
}

func (g *Group) recordTerm(term uint64) error {
	return g.Record.Change(func(f *Record) { f.Granted = &grantedTerm{g.Path.ID(), term} })
}

func (g *Group) clusterWentBack(head, committed ident.Point) {
	g.Event("error", "group.cluster_went_back", fmt.Sprintf("the provider cluster was put back to an earlier state: of group %s it has %s, "+
		"and had committed %s. Hosts go on, and what it lacks is sent anew; snapshots of the time between are gone there", g.Name, head, committed))
}

// wentBackHealth reports a cluster that was restored to an earlier state, until it has committed a point that was sealed after that.
func wentBackHealth(st replicate.Status) api.Health {
	if w := st.WentBack; w != nil && !st.HeadSealed.After(w.At) {
		return api.Health{State: api.HealthDegraded,
			Reason: fmt.Sprintf("the provider cluster was put back to an earlier state, %s; what it lacks is sent anew, and hosts go on", w.Head),
			Action: "find out who put it back; snapshots of the time between are gone there (weir events)"}
	}
	return api.Health{State: api.HealthOK}
}
