package group

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/monitor/judge"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// health returns the health of the write path and the shipper.
func (s *groupStatus) health() api.Health {
	switch err := s.group.Diverged.Get(); {
	case s.group.Moved():
		return api.Health{State: api.HealthOK}
	case err != nil:
		return s.group.readOnlyHealth(err)
	}

	if err := s.group.Path.Err(); err != nil {
		return api.Health{
			State:  api.HealthFailed,
			Rule:   api.RuleReadOnly,
			Reason: "writes are refused: " + err.Error(),
			Action: "check the disk that holds the data directory, then restart the gateway, which recovers the write log",
		}
	}

	if h := s.group.Reverter.Health(); h.State != api.HealthOK {
		return h
	}
	if h := s.group.settingsLoader.Health(); h.State != api.HealthOK {
		return h
	}
	if h := s.spaceHealth(); h.State != api.HealthOK {
		return h
	}
	if h := s.group.damageHealth(); h.State != api.HealthOK && s.shipped.Damage == nil {
		return h
	}
	if s.group.Shipper == nil {
		return s.group.staleHostsHealth()
	}
	if h := s.group.Shared.renewals.Health(s.group.Cluster); h.State != api.HealthOK {
		return h
	}

	if s.group.Purged() {
		return api.Health{
			State:  api.HealthDegraded,
			Rule:   api.RuleUnprotected,
			Reason: "it " + judge.PurgedText,
			Action: judge.PurgedAction(s.group.Name, s.group.volumeNames()),
		}
	}

	st := s.shipped
	if st.Damage != nil {
		return api.Health{
			State:  api.HealthDegraded,
			Reason: "replication has stalled: " + st.Damage.Error(),
			Action: replicate.DamageAdvice,
		}
	}

	if h := s.group.Cluster.FaultHealth(api.FaultMajority); h.State != api.HealthOK {
		return h
	}

	if o := s.group.Cluster.Outage(); o.Unreached() && replicationWord(st.State) == "on" {
		h := cluster.OutageHealth(o)
		if s.group.Path.SyncStatus().Degraded {
			h.Reason = shell.Append(h.Reason, syncDegraded)
		}
		if stale := s.group.staleHostsHealth(); stale.State != api.HealthOK { // as after weir pair force
			h.Reason = shell.Append(h.Reason, stale.Reason)
			h.Action = api.Steps(stale.Action, h.Action)
		}
		return h
	}

	if h := s.group.Cluster.FaultHealth(api.FaultNodeFull, api.FaultBucket); h.State != api.HealthOK && errors.Is(st.Refused, rpc.ErrFull) {
		h.Reason = "the provider accepts no new points: " + h.Reason
		return h
	}

	if h := refusedHealth(s.group.Name, cmp.Or(st.Refused, stalled(s.group.client.RetryReason()))); h.State != api.HealthOK {
		return h
	}
	if h := s.group.stuckHealth(); h.State != api.HealthOK {
		return h
	}
	if h := wentBackHealth(st); h.State != api.HealthOK && (st.Remaining != nil || s.group.Protector() == nil) { // an idle machine seals no later point
		return h
	}

	if s.group.Path.SyncStatus().Degraded {
		return api.Health{
			State:  api.HealthDegraded,
			Reason: syncDegraded,
			Action: "check the provider nodes and the link; flushes wait for their commit again when replication keeps up",
		}
	}

	switch st.State {
	case replicate.Blocked:
		return api.Health{
			State:  api.HealthDegraded,
			Rule:   api.RuleReadOnly,
			Reason: "replication is waiting for an operator: " + st.Reason,
			Action: chooseSide(api.GroupArgument(s.group.Name)),
		}
	case replicate.Connecting:
		if st.Reason != "" {
			return api.Health{
				State:  api.HealthDegraded,
				Reason: "no session with the provider: " + st.Reason,
				Action: "check the provider nodes and the link; the gateway retries automatically",
			}
		}
	case replicate.Fenced, replicate.Stopped:
		return api.Health{
			State:  api.HealthFailed,
			Rule:   api.RuleReadOnly,
			Reason: "replication has stopped: " + st.Reason,
		}
	}

	return s.group.staleHostsHealth()
}

const syncDegraded = "flushes are acknowledged before they are committed, although the group is in sync mode"

// fullGrace is how long writes may wait for space in the log before the group counts as degraded.
const fullGrace = 2 * time.Second

// spaceHealth returns degraded health if the disk or the write log has no space for writes.
func (s *groupStatus) spaceHealth() api.Health {
	switch p := s.pending; {
	case p.NoSpace != "":
		return api.Health{
			State:  api.HealthDegraded,
			Rule:   api.RuleCapacity,
			Reason: "the gateway's disk has no space for new writes: " + p.NoSpace,
			Action: s.freeSpaceAdvice(),
		}
	case !p.FullSince.IsZero() && time.Since(p.FullSince) > fullGrace && s.group.Shipper != nil:
		return api.Health{
			State:  api.HealthDegraded,
			Rule:   api.RuleLogBudget,
			Reason: "the write log is full: writes are waiting, and fail if that takes too long",
			Action: "free space on the gateway's disk, or reduce the hosts' writes; a larger --log-budget gives more time",
		}
	}

	return api.Health{State: api.HealthOK}
}

// freeSpaceAdvice mentions fstrim only if that can help: discards on an adopted disk free no space
// in the data directory.
func (s *groupStatus) freeSpaceAdvice() string {
	allAdopted := !slices.ContainsFunc(s.group.Path.Volumes(), func(v *intercept.Volume) bool { return v.Image() == "" })
	if allAdopted {
		return "free space on it, or keep fewer recovery points if they are on that disk; writes resume automatically"
	}
	return "free space on it, run fstrim on the hosts, or keep fewer recovery points if they are on that disk; writes resume automatically"
}

// errUnreached says that no provider has answered.
var errUnreached = errors.New("no node is reachable")

// stalled returns the reason why calls to the cluster have been failing for longer than an election
// takes, or nil.
func stalled(t rpc.RetryReason) error {
	switch {
	case t.Err == nil || time.Since(t.Since) < cluster.ElectionGrace:
		return nil
	case t.LeaderUnreachable():
		return t.Err
	case t.Quorum:
		return fmt.Errorf("%w: %w", rpc.ErrNoQuorum, t.Err)
	}
	return fmt.Errorf("%w: %s", errUnreached, rpc.Cause(t.Err))
}

// refusedHealth explains why the provider accepts no points, and what the operator can do.
func refusedHealth(group string, refused error) api.Health {
	h := api.Health{State: api.HealthDegraded}
	switch {
	case errors.Is(refused, rpc.ErrQuota):
		h.Rule, h.Action = api.RuleQuota, api.QuotaAction(group)
	case errors.Is(refused, rpc.ErrFull):
		h.Rule, h.Action = api.FaultNodeFull, api.FullNodeAction
	case errors.Is(refused, rpc.ErrNoQuorum):
		h.Rule, h.Action = api.FaultMajority, api.Step("start the provider nodes that are unreachable; to list them", "weir cluster status")
	case errors.As(refused, new(*rpc.UnreachableLeader)):
		h.Rule, h.Action = api.RuleProviders, api.LeaderUnreachableAction
	case errors.Is(refused, errUnreached):
		h.Rule, h.Action = api.RuleProviders, api.ReconnectAction
	default:
		return api.Health{State: api.HealthOK}
	}

	h.Reason = "the provider accepts no new points: " + refused.Error()
	return h
}

// grantedTerm is the newest term that the cluster has granted this gateway for a group. A cluster
// that does not know this term was restored to an earlier state.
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
	if g.isNew() {
		if err := g.refuseHostsOfLostGateway(); err != nil {
			return err
		}
	}

	return g.Record.Change(func(f *Record) {
		f.Granted, f.Taken = &grantedTerm{g.Path.ID(), term}, f.Act != ActNone && !g.superseded(f)
	})
}

// wentBackHealth reports a cluster that was restored to an earlier state, until it has committed a
// point that was sealed after that.
func wentBackHealth(st replicate.Status) api.Health {
	if st.Remaining != nil && st.Remaining.Point.IsZero() {
		return api.Health{
			State:  api.HealthDegraded,
			Rule:   api.RuleUnprotected,
			Reason: "the provider was replaced or rolled back, and has no recovery point until all data is sent again",
		}
	}

	if w := st.WentBack; w != nil && !st.HeadSealed.After(w.At) {
		return api.Health{
			State:  api.HealthDegraded,
			Reason: fmt.Sprintf("the provider cluster was rolled back to %s; the missing data is being sent again, and snapshots from that period are lost", w.Head),
			Action: api.Step("find out who restored the cluster; for details", "weir events"),
		}
	}

	return api.Health{State: api.HealthOK}
}
