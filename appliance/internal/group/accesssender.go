package group

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/access"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

const (
	accessAgain = 10 * time.Minute // resend interval, because a node's directory may have been restored unnoticed
	accessRetry = 10 * time.Second // retry interval after a failure
)

// accessSender sends the access rules of a group's volumes to the cluster's nodes. A node needs them for its clones, especially when
// the gateway is lost. The rules do not go through Raft, because its log would retain every secret forever.
type accessSender struct {
	g     *Group
	aside atomic.Uint64 // counts the sends outside Sync

	mu   sync.Mutex            // held throughout Sync, so that older rules cannot overtake newer ones
	sent map[string]sentAccess // by node ID
}

// sentAccess records the latest attempt to send the rules to one node.
type sentAccess struct {
	version uint64
	next    time.Time // when to send again
	failed  bool
}

// current returns the rules of all volumes that the group's points may contain, and a version that changes when they must be sent
// again.
func (r *accessSender) current() (volumes []access.Volume, version uint64) {
	present := make(map[ident.UUID]bool)
	for _, v := range r.g.Path.Volumes() {
		id := v.ID().UUID
		present[id] = true
		volumes = append(volumes, access.Volume{ID: id, Name: v.Name(), Rules: r.g.Shared.Access.Rules(id)})
	}
	for _, v := range r.g.Record.Get().Volumes {
		if present[v.ID] {
			continue
		}
		if rules := r.g.Shared.Access.Rules(v.ID); rules.Revision > 0 {
			volumes = append(volumes, access.Volume{ID: v.ID, Name: v.Name, Rules: rules})
		}
	}
	h := fnv.New64a()
	for _, v := range volumes {
		h.Write(binary.BigEndian.AppendUint64(v.ID[:], v.Rules.Revision))
	}
	return volumes, h.Sum64() + r.aside.Load()
}

// nodes returns the reachable nodes, or none if the cluster does not list this gateway as the group's holder.
func (r *accessSender) nodes() []*rpc.NodeStatus {
	st, _, err := r.g.Cluster.Latest()
	g, _, _ := r.g.Cluster.LatestOf(r.g.Path.ID())
	alone := r.g.Proc.Role == api.RoleAll && len(st.GetNodes()) == 1
	if err != nil || alone || g.GetGatewayName() != r.g.Proc.CertName {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(st.GetNodes()), func(n *rpc.NodeStatus) bool { return !n.GetReachable() })
}

// Sync sends the rules to each reachable node that may lack them. A node that was unreachable gets them again.
func (r *accessSender) Sync(ctx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	nodes := r.nodes()
	if len(nodes) == 0 {
		r.sent = nil
		return
	}
	volumes, version := r.current()
	sent := make([]sentAccess, len(nodes))
	var sending sync.WaitGroup
	for i, n := range nodes {
		if sent[i] = r.sent[n.GetId()]; len(volumes) == 0 || sent[i].version == version && time.Now().Before(sent[i].next) {
			continue
		}
		sending.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
			defer cancel()
			_, err := r.send(ctx, n.GetName(), volumes)
			if err == nil {
				sent[i] = sentAccess{version, time.Now().Add(accessAgain), false}
				return
			}
			if !sent[i].failed && anyAccessRules(volumes) {
				r.g.Proc.Log.Warn("a node has not accepted the access rules for its clones yet", "node", n.GetName(), "error", err)
			}
			sent[i] = sentAccess{version, time.Now().Add(accessRetry), true}
		})
	}
	sending.Wait()
	if r.sent == nil {
		r.sent = make(map[string]sentAccess)
	}
	clear(r.sent)
	for i, n := range nodes {
		r.sent[n.GetId()] = sent[i]
	}
}

func anyAccessRules(volumes []access.Volume) bool {
	return slices.ContainsFunc(volumes, func(v access.Volume) bool { return v.Rules.Revision > 0 })
}

// send sends the rules to a node, and returns the volumes that no host could attach there.
func (r *accessSender) send(ctx context.Context, node string, volumes []access.Volume) (shut []string, err error) {
	group, gateway := r.g.Path.ID(), r.g.Shared.GatewayID
	q := &rpc.SetAccessRequest{Node: node, Group: group.UUID[:], Gateway: gateway[:]}
	for _, v := range volumes {
		q.Volumes = append(q.Volumes, v.ToWire())
	}
	reply, err := rpc.NewClonesClient(r.g.Cluster.Conn).SetAccess(ctx, q)
	return reply.GetShut(), err
}

// Prepare ensures that the node of an instant cutover has the rules, and that some host can attach under them.
func (r *accessSender) Prepare(ctx context.Context, node string) error {
	var volumes []access.Volume
	for _, v := range r.g.Path.Volumes() {
		volumes = append(volumes, access.Volume{ID: v.ID().UUID, Name: v.Name(), Rules: r.g.Shared.Access.Rules(v.ID().UUID)})
	}
	if !anyAccessRules(volumes) {
		return nil
	}
	// Writes may be held, so this does not wait for a running Sync. If the two race, the next Sync corrects the result.
	shut, err := r.send(ctx, node, volumes)
	r.aside.Add(1)
	switch {
	case status.Code(err) == codes.Unimplemented:
		r.g.Event("warning", "access.open", fmt.Sprintf("node %s may serve the volumes to anyone who can reach it: "+
			"access rules apply to clones once all nodes are upgraded", node))
		return nil
	case len(shut) > 0:
		return api.Advise(fmt.Errorf("%w: its access rules would let no host attach volume %s at node %s", api.ErrConflict, strings.Join(shut, ", "), node),
			"start the node with --serve-iscsi for rules of initiators and users, with --serve-nbd, --nbd-tls and --nbd-tls-clients for those "+
				"of certificates; or change them: weir volume access set %s", shell.Word(shut[0]))
	}
	return apierr.FromCluster(err)
}
