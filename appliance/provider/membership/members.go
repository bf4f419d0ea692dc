package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/monitor/nodehealth"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

const (
	// transferTimeout bounds a change of the leader, which may need several attempts.
	transferTimeout = 30 * time.Second
	// removalTimeout bounds the removal of a node, which may wait for other nodes to ingest
	// committed points.
	removalTimeout = 30 * time.Second
)

// Membership manages the cluster's nodes, join tokens, certificates and groups. The cluster holds
// all of its state.
type Membership struct {
	proc    *daemon.Process
	cluster *cluster.Client
	groups  Groups
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	CheckRecordsReadable() error
	IsRestoring(id string) bool
	Named(name string) *group.Entry
}

// New returns the service for cluster membership.
func New(p *daemon.Process, c *cluster.Client, groups Groups) *Membership {
	return &Membership{proc: p, cluster: c, groups: groups}
}

// CreateJoinToken implements admin.Membership.
func (s *Membership) CreateJoinToken(ctx context.Context, t api.JoinTokenCreate) (api.JoinToken, error) {
	if s.proc.Role == api.RoleAll && !s.proc.Config.Listens() {
		return api.JoinToken{}, api.Advise(fmt.Errorf("%w: other computers cannot reach the provider node of this weir up", api.ErrUnsupported),
			"restart the daemon with --listen HOST:8481, then try again")
	}

	if s.proc.Role == api.RoleGateway {
		return api.JoinToken{}, api.Advise(fmt.Errorf("%w: only a provider node creates join tokens", api.ErrUnsupported),
			"weir cluster token --admin HOST:PORT of a provider")
	}

	r, err := operate(ctx, s, cluster.CallTimeout, func(ctx context.Context, c *rpc.Client) (*rpc.AddTokenReply, error) {
		return rpc.NewClusterClient(c).AddToken(ctx, &rpc.AddTokenRequest{
			Role: t.Role,
			Name: t.Name,
			Ttl:  int64(time.Duration(t.Seconds) * time.Second),
		})
	})
	if err != nil {
		return api.JoinToken{}, err
	}

	s.proc.Event("info", "cluster.token", fmt.Sprintf("token %s for a %s was issued", r.GetId(), t.Role))
	return api.JoinToken{
		ID:      r.GetId(),
		Token:   r.GetToken(),
		Role:    t.Role,
		Name:    t.Name,
		Expires: time.Unix(0, r.GetExpires()).UTC(),
	}, nil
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
			ID:      t.GetId(),
			Role:    t.GetRole(),
			Name:    t.GetName(),
			Issuer:  t.GetIssuer(),
			UsedBy:  t.GetBearer(),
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
	s.proc.Event("info", "cluster.leader", "node "+r.GetLeader()+" is now the leader")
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
	s.proc.Event("warning", "node.replaced", "node "+node+" was removed from the cluster; other nodes take over its groups")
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
		p.Moving = append(p.Moving, api.PlacementGroup{
			ID:       describe.UUID(g.GetGroup()),
			Name:     g.GetName(),
			Replicas: g.GetReplicas(),
			Joining:  g.GetJoining(),
		})
	}

	return p, nil
}

// Autopilot implements admin.Membership.
func (s *Membership) Autopilot(ctx context.Context, set *api.Autopilot) (api.Autopilot, error) {
	req := &rpc.AutopilotRequest{}
	if set != nil {
		req.Set = &rpc.AutopilotSettings{
			Cleanup: set.Cleanup,
			Grace:   int64(time.Duration(set.GraceSeconds) * time.Second),
			Keep:    uint32(set.Keep),
		}
	}

	r, err := operate(ctx, s, cluster.CallTimeout, func(ctx context.Context, c *rpc.Client) (*rpc.AutopilotReply, error) {
		return rpc.NewClusterClient(c).Autopilot(ctx, req)
	})
	if err != nil {
		return api.Autopilot{}, err
	}

	a := r.GetSettings()
	return api.Autopilot{
		Cleanup:      a.GetCleanup(),
		GraceSeconds: int64(time.Duration(a.GetGrace()) / time.Second),
		Keep:         int64(a.GetKeep()),
	}, nil
}

// Cluster implements admin.Cluster. It also refreshes the cached status.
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
		before, _ = s.Cluster(ctx) // the other nodes will not answer this one afterwards; the removal reports any error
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

// withoutNode returns c without the named node.
func withoutNode(c api.Cluster, name string) api.Cluster {
	c.Nodes = slices.DeleteFunc(c.Nodes, func(n api.Node) bool { return n.Name == name })
	c.Faults = slices.DeleteFunc(c.Faults, func(f api.ClusterFault) bool { return f.Node == name })
	if c.Leader == name {
		c.Leader = ""
	}
	return c
}

// majorityCheckInterval is how long a call waits between checks that the cluster still has a
// majority.
const majorityCheckInterval = 3 * time.Second

// operate makes an administrative call to the cluster, and converts its error for the API. Role all
// calls with its node's certificate, because its gateway lacks the right. The call ends early, with
// advice, if the cluster has no majority.
func operate[T any](ctx context.Context, s *Membership, timeout time.Duration, call func(context.Context, *rpc.Client) (T, error)) (reply T, err error) {
	c, err := s.cluster.Up()
	if err != nil {
		return reply, err
	}

	client := c.Conn
	if s.proc.Role == api.RoleAll {
		if client, err = s.cluster.LocalNode.Dial(); err != nil {
			return reply, err
		}
		defer func() { err = errors.Join(err, client.Close()) }()
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	var lost error
	var watcher sync.WaitGroup
	watcher.Go(func() {
		lost = awaitLostMajority(ctx, c.Calls)
		cancel()
	})

	reply, err = call(ctx, client)
	cancel()
	watcher.Wait()

	if err != nil && lost != nil {
		return reply, lost
	}
	return reply, apierr.FromCluster(err)
}

// awaitLostMajority returns an error with advice once the cluster has no majority, and nil when ctx
// ends.
func awaitLostMajority(ctx context.Context, calls rpc.ProviderClient) error {
	for {
		if backoff.Sleep(ctx, majorityCheckInterval) != nil {
			return nil
		}
		st, _ := calls.Status(ctx, &rpc.StatusRequest{}) // a failed call says nothing about the majority
		if fault, lost := nodehealth.Majority(st); lost {
			return api.Advise(fmt.Errorf("%w: %s", api.ErrUnavailable, fault.Reason), "%s", fault.Action)
		}
	}
}

// CheckReplicas warns if a node's replicas setting differs from the cluster's replication factor.
// It runs in the background, because only a leader knows the factor for certain and the start does
// not wait for one.
func (s *Membership) CheckReplicas() {
	set := s.proc.Config.Replicas
	if set == 0 || s.proc.Role == api.RoleGateway || s.proc.Role == api.RoleAll && s.cluster.LocalNode.IsOnlyMember() {
		return // a single-node weir up applies the setting
	}
	s.proc.Closers.Run("check of replicas", func(ctx context.Context) {
		if kept := awaitReplicas(ctx, rpc.NewClusterClient(s.cluster.Conn)); kept != 0 && kept != set {
			s.proc.Event("warning", "settings.ineffective", fmt.Sprintf("replicas: %d has no effect: this cluster was created with %d, "+
				"and keeps that number; remove the setting, or write replicas: %[2]d", set, kept))
		}
	})
}

// awaitReplicas returns the cluster's replication factor, or 0 when ctx ends first.
func awaitReplicas(ctx context.Context, calls rpc.ClusterClient) int {
	for {
		if r, err := calls.Placement(ctx, &rpc.PlacementRequest{}); err == nil && r.GetReplicas() != 0 {
			return int(r.GetReplicas())
		}
		if backoff.Sleep(ctx, time.Second) != nil {
			return 0
		}
	}
}
