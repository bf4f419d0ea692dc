package appliance

import (
	"context"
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
	"github.com/weirstor/weir/appliance/access"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	rulesAgain = 10 * time.Minute // until a node gets the same rules again: its folder may have been put back unseen
	rulesRetry = 10 * time.Second // until one that has not taken them does
)

// ruleSender keeps the cluster's nodes supplied with the access rules of a gateway's volumes. A node needs them for its clones,
// most of all when the gateway is gone. They do not go through Raft, whose log would keep each secret that there ever was.
type ruleSender struct {
	g     *gateway
	aside atomic.Uint64 // sendings outside the rounds

	mu   sync.Mutex           // held through a round, so that older rules do not overtake newer ones
	sent map[string]sentRules // by ID of the node
}

// sentRules is the latest attempt at one node.
type sentRules struct {
	version uint64
	next    time.Time // when it is repeated
	failed  bool
}

// startRuleSender sends until the system closes.
func startRuleSender(g *gateway) *ruleSender {
	r := &ruleSender{g: g}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(clusterPoll):
				r.spread(ctx)
			}
		}
	})
	g.system.closing.add("sending of access rules", func() error {
		cancel()
		running.Wait()
		return nil
	})
	return r
}

// current returns the rules of all volumes, and a number that changes when they are to be sent.
func (r *ruleSender) current() (volumes []access.Volume, version uint64) {
	volumes = r.g.access.Volumes()
	for _, v := range r.g.group.Volumes() {
		if id := v.ID().UUID; r.g.access.Rules(id).Revision == 0 {
			volumes = append(volumes, access.Volume{ID: id, Name: v.Name()})
		}
	}
	h := fnv.New64a()
	for _, v := range volumes {
		fmt.Fprintln(h, v.ID, v.Rules.Revision)
	}
	return volumes, h.Sum64() + r.aside.Load()
}

// nodes returns those that answer; none unless the cluster knows the group as this gateway's.
func (r *ruleSender) nodes() []*rpc.NodeStatus {
	st, _, err := r.g.system.cluster.latest()
	id, alone := r.g.group.ID(), r.g.system.role == api.RoleAll && len(st.GetNodes()) == 1
	if err != nil || alone || !slices.ContainsFunc(st.GetGroups(), func(g *rpc.GroupStatus) bool {
		return string(g.GetGroup()) == string(id.UUID[:]) && g.GetGatewayName() == r.g.system.name
	}) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(st.GetNodes()), func(n *rpc.NodeStatus) bool { return !n.GetReachable() })
}

// spread sends the rules to each node that answers and may lack them. What a node was sent is forgotten while it is away.
func (r *ruleSender) spread(ctx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	volumes, version := r.current()
	nodes := r.nodes()
	sent := make([]sentRules, len(nodes))
	var sending sync.WaitGroup
	for i, n := range nodes {
		if sent[i] = r.sent[n.GetId()]; len(volumes) == 0 || sent[i].version == version && time.Now().Before(sent[i].next) {
			continue
		}
		sending.Go(func() {
			_, err := r.send(ctx, n.GetName(), volumes)
			if err == nil {
				sent[i] = sentRules{version, time.Now().Add(rulesAgain), false}
				return
			}
			if !sent[i].failed && anyRules(volumes) {
				r.g.system.log.Warn("a node has not taken the access rules for its clones yet", "node", n.GetName(), "error", err)
			}
			sent[i] = sentRules{version, time.Now().Add(rulesRetry), true}
		})
	}
	sending.Wait()
	r.sent = make(map[string]sentRules)
	for i, n := range nodes {
		r.sent[n.GetId()] = sent[i]
	}
}

func anyRules(volumes []access.Volume) bool {
	return slices.ContainsFunc(volumes, func(v access.Volume) bool { return v.Rules.Revision > 0 })
}

// send gives a node the rules, and returns the volumes that it could serve to nobody.
func (r *ruleSender) send(ctx context.Context, node string, volumes []access.Volume) (shut []string, err error) {
	group, gateway := r.g.group.ID(), r.g.file.get().ID
	q := &rpc.SetAccessRequest{Node: node, Group: group.UUID[:], Gateway: gateway[:]}
	for _, v := range volumes {
		q.Volumes = append(q.Volumes, rulesToWire(v))
	}
	reply, err := rpc.NewClonesClient(r.g.system.cluster.client).SetAccess(ctx, q)
	return reply.GetShut(), err
}

// prepare makes sure that the node of an instant cutover has the rules, and can let somebody in by them.
func (r *ruleSender) prepare(ctx context.Context, node string) error {
	var volumes []access.Volume
	for _, v := range r.g.group.Volumes() {
		volumes = append(volumes, access.Volume{ID: v.ID().UUID, Name: v.Name(), Rules: r.g.access.Rules(v.ID().UUID)})
	}
	if !anyRules(volumes) {
		return nil
	}
	// Writes may be waiting, so this does not wait for a round. It may cross one, which the next round puts right.
	shut, err := r.send(ctx, node, volumes)
	r.aside.Add(1)
	switch {
	case status.Code(err) == codes.Unimplemented:
		r.g.system.event("warning", "access.open", fmt.Sprintf("node %s may serve the volumes to everybody who reaches it: "+
			"access rules hold for clones once all nodes are upgraded", node))
		return nil
	case len(shut) > 0:
		return api.Advise(fmt.Errorf("%w: by its access rules no host could attach volume %s at node %s", api.ErrConflict, strings.Join(shut, ", "), node),
			"start the node with --serve-iscsi for rules of initiators and users, with --serve-nbd, --nbd-tls and --nbd-tls-clients for those "+
				"of certificates; or change them: weir volume access set %s", shut[0])
	}
	return clusterError(err)
}
