package settings

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"iter"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

const (
	accessAgain = 10 * time.Minute // resend interval, because a node's directory may have been restored unnoticed
	accessRetry = 10 * time.Second // retry interval after a failure

	commitPatience = time.Second
)

// Snapshot is one version of a group's settings, apart from the access rules. Versions are compared
// with reflect.DeepEqual.
type Snapshot interface {
	Encode() ([]byte, error)
}

// SenderOptions connect a Sender to its group. All fields are required.
type SenderOptions struct {
	Snapshot  func() Snapshot
	Changes   func() uint64                 // grows whenever the snapshot may have changed
	Recorded  iter.Seq2[ident.UUID, string] // the IDs and names of the group's present and former volumes
	Term      func() uint64                 // returns the gateway's term, or 0 if the cluster is known to have granted a later one
	LastTerm  func() uint64                 // returns the gateway's latest term, even if the cluster has granted a later one
	Purged    func() bool                   // reports whether the cluster has purged the group
	Protected func() bool                   // reports whether the group is the copy of a machine
}

// Sender sends the access rules and the other settings of a group to the cluster's nodes. A node
// needs the rules for its clones, and passes everything on to the group's next gateway. They do not
// go through Raft, because its log would retain every secret forever.
type Sender struct {
	g      Group
	loader *Loader
	opt    SenderOptions
	aside  atomic.Uint64 // counts the sends outside Sync

	syncing chan struct{}         // holds a value throughout Sync, so that older rules cannot overtake newer ones
	sent    map[string]sentAccess // by node ID; guarded by syncing
	awaited uint64                // the version for which a commit has waited; used only by the shipper

	mu     sync.Mutex
	source settingsSource // of latest
	latest outgoing
}

// NewSender returns a sender, which sends only when one of its methods is called. loader belongs to
// the same group.
func NewSender(g Group, loader *Loader, opt SenderOptions) *Sender {
	return &Sender{g: g, loader: loader, opt: opt, syncing: make(chan struct{}, 1)}
}

// settingsSource changes whenever the settings may have changed, and is cheap to obtain.
type settingsSource struct {
	rules     uint64 // a hash of the volumes and their revisions
	term      uint64
	changes   uint64
	protected bool
}

// outgoing is one version of what the nodes should have.
type outgoing struct {
	volumes  []access.Volume
	settings Snapshot
	term     uint64  // 0 if the gateway no longer writes to the group, and sends only the rules
	lastTerm *uint64 // with term 0, it lets a node recognize rules that a later gateway has replaced
	version  uint64
}

// sentAccess records the latest attempt to send the rules to one node.
type sentAccess struct {
	version uint64
	next    time.Time // when to send again
	failed  bool
}

// rules returns the known rules of all volumes that the group's points may contain, and a hash that
// changes when they must be sent again.
func (r *Sender) rules() (volumes []access.Volume, hash uint64) {
	table := r.g.Access
	present := make(map[ident.UUID]bool)
	for _, v := range r.g.Path.Volumes() {
		present[v.ID().UUID] = true
		if x, known := table.Export(v.ID().UUID, v.Name()); known {
			volumes = append(volumes, x)
		}
	}

	for id, name := range r.opt.Recorded {
		if present[id] {
			continue
		}
		if x, _ := table.Export(id, name); x.Rules.Revision > 0 {
			volumes = append(volumes, x)
		}
	}

	h := fnv.New64a()
	for _, v := range volumes {
		h.Write(binary.BigEndian.AppendUint64(v.ID[:], v.Rules.Revision))
	}

	return volumes, h.Sum64() + r.aside.Load()
}

// current returns what the nodes should have. Its version is a time, so that it also grows across a
// restart within one term.
func (r *Sender) current() outgoing {
	r.mu.Lock()
	defer r.mu.Unlock()

	volumes, hash := r.rules()
	source := settingsSource{hash, r.opt.Term(), r.opt.Changes(), r.opt.Protected()}
	if source == r.source {
		return r.latest
	}

	settings := r.opt.Snapshot()
	if hash != r.source.rules || source.term != r.source.term || !reflect.DeepEqual(settings, r.latest.settings) {
		version := max(r.latest.version+1, uint64(time.Now().UnixNano()))
		r.latest = outgoing{volumes: volumes, settings: settings, term: source.term, version: version}
	}

	r.source = source
	return r.latest
}

// nodes returns the reachable nodes, or none if this gateway does not hold the group.
func (r *Sender) nodes() []*rpc.NodeStatus {
	st, _, err := r.g.Cluster.Latest()
	seen, _, _ := r.g.Cluster.LatestOf(r.g.Path.ID())
	holds := seen.GetGatewayName() == r.g.Proc.CertName || (r.opt.Term() > seen.GetTerm() && !r.opt.Purged())
	ownNodeStarts := r.g.Proc.Role == api.RoleAll && r.g.Proc.CheckStarted() != nil
	if err != nil || !holds || ownNodeStarts {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(st.GetNodes()), func(n *rpc.NodeStatus) bool { return !n.GetReachable() })
}

// BeforeCommit lets changed settings reach the nodes before the next recovery point. A slow node
// delays one commit by commitPatience.
func (r *Sender) BeforeCommit(ctx context.Context) {
	if r.opt.Protected() {
		return
	}

	version := r.current().version
	if version == r.awaited {
		return
	}

	r.awaited = version
	ctx, cancel := context.WithTimeout(ctx, commitPatience)
	defer cancel()

	if len(r.nodes()) == 0 {
		_, _ = r.g.Cluster.RefreshGroup(ctx, r.g.Path.ID()) // after a failure, the periodic Sync sends them
	}

	r.Sync(ctx)
}

// Sync sends the settings to each reachable node that may lack them. A node that was unreachable
// gets them again. A gateway that has taken the group first loads the settings of the previous one.
func (r *Sender) Sync(ctx context.Context) {
	select {
	case r.syncing <- struct{}{}:
		defer func() { <-r.syncing }()
		r.syncLocked(ctx)
	case <-ctx.Done():
	}
}

// Resend sends the settings to all reachable nodes, which replaces any damaged or lost copy. It
// returns an error unless a majority of the voters have stored them, so that the group's next
// gateway finds them.
func (r *Sender) Resend(ctx context.Context) error {
	st, err := r.g.Cluster.RefreshGroup(ctx, r.g.Path.ID())
	if err != nil {
		return err
	}

	select {
	case r.syncing <- struct{}{}:
		defer func() { <-r.syncing }()
	case <-ctx.Done():
		return ctx.Err()
	}

	r.sent = nil
	r.syncLocked(ctx)
	if volumes, _ := r.rules(); len(volumes) == 0 {
		return nil
	}

	var voters int
	var lacking []string
	for _, n := range st.GetNodes() {
		if !n.GetVoter() {
			continue
		}
		voters++
		if sent := r.sent[n.GetId()]; sent.version == 0 || sent.failed {
			lacking = append(lacking, n.GetName())
		}
	}

	if stored := voters - len(lacking); stored <= voters/2 {
		return api.WithAdvice(fmt.Errorf("%w: these nodes have not stored the current access rules: %s",
			api.ErrUnavailable, strings.Join(lacking, ", ")),
			"check that they are running, and that they can write to the directory access in their data directories")
	}
	return nil
}

// syncLocked is Sync for a caller that holds syncing.
func (r *Sender) syncLocked(ctx context.Context) {
	nodes := r.nodes()
	if len(nodes) == 0 || !r.loader.loadIfDue(ctx) {
		r.sent = nil
		return
	}

	out := r.current()
	if out.term == 0 {
		out.lastTerm = new(r.opt.LastTerm())
	}

	volumes, version := out.volumes, out.version
	sent := make([]sentAccess, len(nodes))
	var sending sync.WaitGroup
	for i, n := range nodes {
		if sent[i] = r.sent[n.GetId()]; len(volumes) == 0 || sent[i].version == version && time.Now().Before(sent[i].next) {
			continue
		}

		sending.Go(func() {
			call, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
			defer cancel()

			_, err := r.send(call, n.GetName(), out)
			if ctx.Err() != nil { // the caller has stopped waiting, which is not the node's failure
				return
			}

			if err == nil {
				sent[i] = sentAccess{version, time.Now().Add(accessAgain), false}
				return
			}

			if !sent[i].failed && anyAccessRules(volumes) {
				r.g.Proc.Log.Warn("a node has not accepted the access rules yet", "node", n.GetName(), "err", err)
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
func (r *Sender) send(ctx context.Context, node string, out outgoing) (shut []string, err error) {
	group, gateway := r.g.Path.ID(), r.g.Gateway
	q := &rpc.SetAccessRequest{Node: node, Group: group.UUID[:], Gateway: gateway[:], LastTerm: out.lastTerm}
	if out.term > 0 {
		q.Term, q.Sequence = out.term, out.version
		q.Settings, err = out.settings.Encode()
		if err != nil {
			return nil, err
		}
	}

	for _, v := range out.volumes {
		q.Volumes = append(q.Volumes, v.ToWire())
	}

	reply, err := rpc.NewClonesClient(r.g.Cluster.Conn).SetAccess(ctx, q)
	return reply.GetShut(), err
}

// Prepare ensures that the node of an instant cutover has the rules, and that some host can attach
// under them.
func (r *Sender) Prepare(ctx context.Context, node string) error {
	volumes, _ := r.rules()
	present := r.g.volumeIDs()
	volumes = slices.DeleteFunc(volumes, func(v access.Volume) bool { return !slices.Contains(present, v.ID) })
	if !anyAccessRules(volumes) {
		return nil
	}

	// Writes may be held, so this does not wait for a running Sync. If the two race, the next Sync
	// corrects the result.
	shut, err := r.send(ctx, node, outgoing{volumes: volumes})
	r.aside.Add(1)

	if len(shut) > 0 {
		return api.WithAdvice(fmt.Errorf("%w: its access rules would let no host attach volume %s at node %s", api.ErrConflict, strings.Join(shut, ", "), node),
			api.Step("start the node with --serve-iscsi for rules of initiators and users, with --serve-nbd, --nbd-tls and --nbd-tls-clients "+
				"for those of certificates; or change them", "weir volume access set "+shell.Word(shut[0])))
	}

	return apierr.FromCluster(err)
}
