package points

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/rpc"
)

// Quota implements admin.Quotas.
func (s *Policies) Quota(ctx context.Context, group string) (api.Quota, error) {
	return s.withQuota(ctx, group, nil)
}

// SetQuota implements admin.Quotas.
func (s *Policies) SetQuota(ctx context.Context, group string, in api.QuotaSet) (api.Quota, error) {
	if in.Bytes < 0 {
		return api.Quota{}, fmt.Errorf("%w: a quota of %d bytes", api.ErrInvalid, in.Bytes)
	}

	q, err := s.withQuota(ctx, group, &in)
	if err == nil {
		text := fmt.Sprintf("the quota of group %s was removed", q.Group)
		if q.Bytes > 0 {
			text = fmt.Sprintf("points of group %s may hold %d bytes on each provider node", q.Group, q.Bytes)
		}
		s.proc.EventsOf(q.Group)("info", "quota.set", text)
	}

	return q, err
}

// withQuota sets the quota of a group unless set is nil, and returns the quota.
func (s *Policies) withQuota(ctx context.Context, group string, set *api.QuotaSet) (api.Quota, error) {
	c, err := s.cluster.Up()
	if err != nil {
		return api.Quota{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	id, name, err := s.groups.ID(ctx, group)
	if err != nil {
		return api.Quota{}, err
	}

	if set != nil {
		client := c.Conn
		if s.proc.Role == api.RoleAll { // a gateway may not change the quota of a locked group, so call as the node
			if client, err = raftstore.DialAs(s.cluster.LocalNode); err != nil {
				return api.Quota{}, err
			}
			defer client.Close()
		}
		req := &rpc.SetQuotaRequest{Group: id.UUID[:], Bytes: uint64(set.Bytes)}
		if _, err := rpc.NewPointsClient(client).SetQuota(ctx, req); err != nil {
			return api.Quota{}, apierr.FromCluster(err)
		}
	}

	st, err := c.Calls.Status(ctx, &rpc.StatusRequest{Only: id.UUID[:]})
	if err != nil {
		return api.Quota{}, apierr.FromCluster(err)
	}

	q := quotaOf(st, id)
	if q == nil {
		return api.Quota{}, fmt.Errorf("%w: the cluster has no data of group %q yet", api.ErrNotFound, group)
	}

	q.Group = name
	if set != nil { // the node that answered may not have applied the change yet
		q.Bytes = set.Bytes
		q.Full = q.Bytes > 0 && q.Held >= q.Bytes
	}

	return *q, nil
}

// quotaOf returns a group's quota and usage from a cluster status, or nil if the status lacks the
// group.
func quotaOf(st *rpc.StatusReply, id ident.GroupID) *api.Quota {
	for _, g := range st.GetGroups() {
		if describe.UUID(g.GetGroup()) == id.String() {
			return describe.Quota(g)
		}
	}
	return nil
}

// QuotaWatcher returns a function to call after each poll of the cluster. It publishes an event
// when a group reaches its quota, drops below it, or has its lock changed. It also reports changes
// of the minimum retention, and attempts to evade it.
func (s *Policies) QuotaWatcher() func() {
	full, kept, minimum, clocks := map[ident.UUID]bool{}, retentionWatch{}, minimumWatch{}, clockWatch{}
	losses := lossWatch{}
	return func() {
		if s.proc.Phase() == api.HealthStarting {
			return
		}

		st, _, _ := s.cluster.Latest()
		minimum.look(st, s.proc.Event)
		if node := s.cluster.LocalNode; node != nil && st.GetMinimumDays() > 0 {
			clocks.look(node.ClockErrors(), s.proc.Event)
		}

		own := s.groups.ByID()
		started := s.cluster.Now().Add(-time.Since(s.proc.Started))
		for _, g := range st.GetGroups() {
			id, err := rpc.ToUUID(g.GetGroup())
			if err != nil || s.proc.HasGateway() && own[id] == nil {
				continue
			}

			event := s.proc.EventsOf(g.GetName())
			kept.look(g, event)
			losses.look(g, started, event)

			q := describe.Quota(g)
			switch was := full[id]; {
			case q.Full && !was:
				event("warning", "quota.full", fmt.Sprintf("group %s is at its quota: its points hold %d bytes on a provider node, %d are allowed; %s",
					q.Group, q.Held, q.Bytes, api.QuotaAction(q.Group)))
			case was && !q.Full:
				event("info", "quota.free", fmt.Sprintf("group %s is below its quota again", q.Group))
			}

			full[id] = q.Full
		}
	}
}
