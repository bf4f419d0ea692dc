package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	// transferTimeout bounds a change of the leader, which may need several attempts.
	transferTimeout = 30 * time.Second
	// removalTimeout bounds the removal of a node, which may wait for others to take in what was committed.
	removalTimeout = 30 * time.Second
)

// Membership steers who belongs to the cluster: nodes, tokens, certificates, groups. The cluster has all its state.
type Membership struct {
	proc    *daemon.Process
	cluster *cluster.Client
	groups  *group.Set
}

// New returns the service for cluster membership.
func New(p *daemon.Process, c *cluster.Client, groups *group.Set) *Membership {
	return &Membership{proc: p, cluster: c, groups: groups}
}

// CreateJoinToken implements admin.Membership.
func (s *Membership) CreateJoinToken(ctx context.Context, t api.JoinTokenCreate) (api.JoinToken, error) {
	if s.proc.Role == api.RoleAll && !s.proc.Config.Listens() {
		return api.JoinToken{}, api.Advise(fmt.Errorf("%w: no other machine can reach the provider of this weir up", api.ErrUnsupported),
			"start weir up with --listen HOST:8481, then ask again")
	}
	if s.proc.Role == api.RoleGateway {
		return api.JoinToken{}, api.Advise(fmt.Errorf("%w: only the admin port of a provider makes tokens", api.ErrUnsupported),
			"weir cluster token --admin HOST:PORT of a provider")
	}
	r, err := operate(ctx, s, cluster.CallTimeout, func(ctx context.Context, c *rpc.Client) (*rpc.AddTokenReply, error) {
		return rpc.NewClusterClient(c).AddToken(ctx, &rpc.AddTokenRequest{
			Role: t.Role, Name: t.Name, Ttl: int64(time.Duration(t.Seconds) * time.Second),
		})
	})
	if err != nil {
		return api.JoinToken{}, err
	}
	s.proc.Event("info", "cluster.token", fmt.Sprintf("token %s for a %s was issued", r.GetId(), t.Role))
	return api.JoinToken{ID: r.GetId(), Token: r.GetToken(), Role: t.Role, Name: t.Name, Expires: time.Unix(0, r.GetExpires()).UTC()}, nil
}

// Tokens implements admin.Membership.
func (s *Membership) JoinTokens(ctx context.Context) ([]api.JoinToken, error) {
	r, err := operate(ctx, s, cluster.CallTimeout, func(ctx context.Context, c *rpc.Client) (*rpc.TokensReply, error) {
		return rpc.NewClusterClient(c).Tokens(ctx, &rpc.TokensRequest{})
	})
	if err != nil {
		return nil, err
	}
	var out []api.JoinToken
	for _, t := range r.GetTokens() {
		out = append(out, api.JoinToken{
			ID: t.GetId(), Role: t.GetRole(), Name: t.GetName(), Issuer: t.GetIssuer(), UsedBy: t.GetBearer(),
			Expires: time.Unix(0, t.GetExpires()).UTC(),
		})
	}
	return out, nil
}

// RevokeJoinToken implements admin.Membership.
func (s *Membership) RevokeJoinToken(ctx context.Context, id string) error {
	_, err := operate(ctx, s, cluster.CallTimeout, func(ctx context.Context, c *rpc.Client) (*rpc.RemoveTokenReply, error) {
		return rpc.NewClusterClient(c).RemoveToken(ctx, &rpc.RemoveTokenRequest{Id: id})
	})
	if err != nil {
		return err
	}
	s.proc.Event("info", "cluster.token", "token "+id+" was revoked")
	return nil
}

// TransferLead implements admin.Membership.
func (s *Membership) TransferLead(ctx context.Context, node string) (api.Cluster, error) {
	r, err := operate(ctx, s, transferTimeout, func(ctx context.Context, c *rpc.Client) (*rpc.TransferReply, error) {
		return rpc.NewClusterClient(c).Transfer(ctx, &rpc.TransferRequest{Name: node})
	})
	if err != nil {
		return api.Cluster{}, err
	}
	s.proc.Event("info", "cluster.leader", "node "+r.GetLeader()+" was made the leader")
	return s.Cluster(ctx)
}

// ReplaceNode implements admin.Membership.
func (s *Membership) ReplaceNode(ctx context.Context, node string, force bool) (api.Placement, error) {
	_, err := operate(ctx, s, removalTimeout, func(ctx context.Context, c *rpc.Client) (*rpc.ReplaceReply, error) {
		return rpc.NewClusterClient(c).Replace(ctx, &rpc.ReplaceRequest{Name: node, Force: force})
	})
	if err != nil {
		return api.Placement{}, err
	}
	s.proc.Event("warning", "node.replaced", "node "+node+" was removed from the cluster; others take in its groups")
	return s.Placement(ctx)
}

// Placement implements admin.Membership.
func (s *Membership) Placement(ctx context.Context) (api.Placement, error) {
	r, err := operate(ctx, s, cluster.CallTimeout, func(ctx context.Context, c *rpc.Client) (*rpc.PlacementReply, error) {
		return rpc.NewClusterClient(c).Placement(ctx, &rpc.PlacementRequest{})
	})
	if err != nil {
		return api.Placement{}, err
	}
	p := api.Placement{Replicas: int(r.GetReplicas()), Groups: r.GetGroups()}
	for _, g := range r.GetMoving() {
		p.Moving = append(p.Moving, api.PlacementGroup{ID: describe.UUID(g.GetGroup()), Name: g.GetName(), Replicas: g.GetReplicas(), Joining: g.GetJoining()})
	}
	return p, nil
}

// Autopilot implements admin.Membership.
func (s *Membership) Autopilot(ctx context.Context, set *api.Autopilot) (api.Autopilot, error) {
	req := &rpc.AutopilotRequest{}
	if set != nil {
		req.Set = &rpc.AutopilotSettings{Cleanup: set.Cleanup, Grace: int64(time.Duration(set.GraceSeconds) * time.Second), Keep: uint32(set.Keep)}
	}
	r, err := operate(ctx, s, cluster.CallTimeout, func(ctx context.Context, c *rpc.Client) (*rpc.AutopilotReply, error) {
		return rpc.NewClusterClient(c).Autopilot(ctx, req)
	})
	if err != nil {
		return api.Autopilot{}, err
	}
	a := r.GetSettings()
	return api.Autopilot{Cleanup: a.GetCleanup(), GraceSeconds: int64(time.Duration(a.GetGrace()) / time.Second), Keep: int64(a.GetKeep())}, nil
}

// Cluster implements admin.Cluster. Status is no older than its answer afterwards.
func (s *Membership) Cluster(ctx context.Context) (api.Cluster, error) {
	c, err := s.cluster.Up()
	if err != nil {
		return api.Cluster{}, err
	}
	st, err := c.Refresh(ctx)
	if err != nil {
		return api.Cluster{}, err
	}
	return describe.Cluster(st), nil
}

// RemoveNode implements admin.Cluster.
func (s *Membership) RemoveNode(ctx context.Context, name string, force bool) (api.Cluster, error) {
	own := s.proc.CheckStarted() == nil && s.cluster.LocalNode != nil && s.cluster.LocalNode.Name() == name
	var before api.Cluster
	if own {
		before, _ = s.Cluster(ctx) // afterwards the others answer this node no more; an error is told by the removal
	}
	_, err := operate(ctx, s, removalTimeout, func(ctx context.Context, c *rpc.Client) (*rpc.RemoveReply, error) {
		return rpc.NewProviderClient(c).Remove(ctx, &rpc.RemoveRequest{Name: name, Force: force})
	})
	if err != nil {
		return api.Cluster{}, err
	}
	s.proc.Event("warning", "node.removed", "node "+name+" was removed from the cluster")
	if own {
		return withoutNode(before, name), nil
	}
	return s.Cluster(ctx)
}

// withoutNode is what is left of c when a node is removed.
func withoutNode(c api.Cluster, name string) api.Cluster {
	c.Nodes = slices.DeleteFunc(c.Nodes, func(n api.Node) bool { return n.Name == name })
	c.Faults = slices.DeleteFunc(c.Faults, func(f api.ClusterFault) bool { return f.Node == name })
	if c.Leader == name {
		c.Leader = ""
	}
	return c
}
