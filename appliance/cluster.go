package appliance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/nodehealth"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	clusterPoll    = time.Second     // between two looks at the cluster for the status
	clusterTimeout = 5 * time.Second // of a call that a person waits for
	pollTimeout    = 4 * time.Second // of each call of a look; a node waits two seconds for another that is frozen
	clusterStale   = 5 * time.Second // while looks fail, an answer older than this is not shown as present
)

// cluster is the provider cluster as this process sees it, over connections of its own: looking costs no bytes of the
// connection whose bytes are counted. One goroutine keeps the latest look for the status.
type cluster struct {
	client *rpc.Client
	calls  rpc.ProviderClient
	cancel context.CancelFunc
	joined chan struct{}
	self   selfReport

	mu struct {
		sync.Mutex
		at       time.Time // of the latest look that was answered
		asked    time.Time // when the status was asked for
		err      error     // of the latest look
		status   *rpc.StatusReply
		disks    []*rpc.DiskStatus
		failed   bool          // the latest look brought no status
		disksAt  time.Time     // of the latest look that brought the disks
		shipping pulse         // of the connection that replicates
		took     time.Duration // until the latest look was answered
		pupils   []*rpc.Client // clients that are told where the members answer
		seen     func()        // called after each look; nil: nobody is
	}
}

// startCluster connects to the cluster with the identity l.
func (s *System) startCluster(l *certs.Loaded) error {
	client, err := rpc.Dial(rpc.ClientOptions{Addresses: s.providers(), TLS: l.TLS()})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &cluster{client: client, calls: rpc.NewProviderClient(client), cancel: cancel, joined: make(chan struct{})}
	tell := s.tellQuotas(c)
	go c.watch(ctx, func(addresses []string) {
		s.remember(addresses)
		tell()
	})
	s.cluster = c
	s.closing.add("view of the cluster", func() error {
		cancel()
		<-c.joined
		c.self.farewell(c.calls)
		return client.Close()
	})
	return nil
}

// watch looks at the cluster every clusterPoll, and calls remember after each look with where its members answer.
func (c *cluster) watch(ctx context.Context, remember func([]string)) {
	defer close(c.joined)
	tick := time.NewTicker(clusterPoll)
	defer tick.Stop()
	for {
		c.look(ctx)
		c.told()
		addresses := c.client.Book()
		if status, _, err := c.latest(); err == nil && len(addresses) == 0 { // of providers that tell nobody
			addresses = memberAddresses(status)
		}
		c.teach(addresses)
		remember(addresses)
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// tell has another client of the cluster learn where its members answer from now on.
func (c *cluster) tell(client *rpc.Client) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.pupils = append(c.mu.pupils, client)
}

// onLook has f called after each look from now on, by the goroutine that looks.
func (c *cluster) onLook(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.seen = f
}

func (c *cluster) told() {
	c.mu.Lock()
	f := c.mu.seen
	c.mu.Unlock()
	if f != nil {
		f()
	}
}

// answers is how long the cluster took to answer the latest look.
func (c *cluster) answers() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.took
}

// teach tells all other clients where the members answer, so that they find them after all have moved.
func (c *cluster) teach(addresses []string) {
	c.mu.Lock()
	clients := slices.Clone(c.mu.pupils)
	c.mu.Unlock()
	for _, client := range clients {
		client.LearnBook(addresses)
	}
}

func memberAddresses(st *rpc.StatusReply) []string {
	var l []string
	for _, n := range st.GetNodes() {
		l = append(l, n.GetAddress())
	}
	return l
}

func (c *cluster) look(ctx context.Context) {
	call, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	began := time.Now()
	status, err := c.calls.Status(call, c.self.request())
	took := time.Since(began)
	var disks *rpc.DisksReply
	if err == nil {
		call, cancel := context.WithTimeout(ctx, pollTimeout)
		defer cancel()
		disks, err = c.calls.Disks(call, &rpc.DisksRequest{})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.err, c.mu.failed = err, status == nil
	if status != nil {
		c.mu.at, c.mu.took = time.Now(), took
		c.keepLocked(status, began)
	}
	if err == nil {
		c.mu.disksAt, c.mu.disks = c.mu.at, disks.GetDisks()
	}
	if g := c.self.gateway.Load(); g != nil {
		c.mu.shipping.note(g.traffic.Received.Load())
	}
}

// keepLocked makes status the latest one, unless another was asked for later.
func (c *cluster) keepLocked(status *rpc.StatusReply, asked time.Time) {
	if asked.After(c.mu.asked) {
		c.mu.status, c.mu.asked = status, asked
	}
}

// presentLocked reports whether the latest status may be shown as the present one.
func (c *cluster) presentLocked() bool {
	return c.mu.status != nil && (!c.mu.failed || time.Since(c.mu.at) < clusterStale)
}

// latest returns the latest look and why there is no newer one. A status that is stale is nil; disks that are have the state
// api.DiskUnknown.
func (c *cluster) latest() (*rpc.StatusReply, []*rpc.DiskStatus, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.mu.err
	if c.mu.status == nil && err == nil {
		err = fmt.Errorf("%w: the provider cluster has not answered yet", api.ErrUnavailable)
	}
	switch {
	case !c.presentLocked():
		return nil, unknownDisks(c.mu.disks), err
	case err != nil && time.Since(c.mu.disksAt) >= clusterStale:
		return c.mu.status, unknownDisks(c.mu.disks), err
	}
	return c.mu.status, c.mu.disks, err
}

// clusterError gives an error of a call the meaning that the API knows.
func clusterError(err error) error {
	if err == nil {
		return nil
	}
	if rpc.Unreached(err) || rpc.Unanswered(err) {
		return unreachedError{err}
	}
	for _, m := range []struct{ from, to error }{
		{rpc.ErrDenied, api.ErrForbidden}, {rpc.ErrUnknown, api.ErrNotFound}, {rpc.ErrBadRequest, api.ErrInvalid},
		{rpc.ErrExists, api.ErrConflict}, {rpc.ErrInUse, api.ErrConflict}, {rpc.ErrOwned, api.ErrConflict},
		{rpc.ErrToken, api.ErrUnauthorized}, {rpc.ErrTooOld, api.ErrConflict},
		{rpc.ErrNotLeader, api.ErrUnavailable}, {rpc.ErrNoQuorum, api.ErrUnavailable}, {rpc.ErrNotIngested, api.ErrUnavailable},
		{context.DeadlineExceeded, api.ErrUnavailable}, {context.Canceled, api.ErrUnavailable},
	} {
		if errors.Is(err, m.from) {
			return fmt.Errorf("%w: %w", m.to, err)
		}
	}
	return fmt.Errorf("provider: %w", err)
}

// Cluster implements admin.Cluster. Status is no older than its answer afterwards.
func (s *System) Cluster(ctx context.Context) (api.Cluster, error) {
	c, err := s.clusterUp()
	if err != nil {
		return api.Cluster{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	asked := time.Now()
	st, err := c.calls.Status(ctx, &rpc.StatusRequest{})
	if err != nil {
		return api.Cluster{}, clusterError(err)
	}
	c.mu.Lock()
	c.keepLocked(st, asked)
	c.mu.Unlock()
	return describeCluster(st), nil
}

// RemoveNode implements admin.Cluster.
func (s *System) RemoveNode(ctx context.Context, name string, force bool) (api.Cluster, error) {
	own := s.provider != nil && s.provider.Name() == name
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
	s.event("warning", "node.removed", "node "+name+" was removed from the cluster")
	if own {
		return withoutNode(before, name), nil
	}
	return s.Cluster(ctx)
}

func (s *System) clusterUp() (*cluster, error) {
	if s.phase() == api.HealthStarting || s.cluster == nil {
		return nil, fmt.Errorf("%w: the system is starting", api.ErrUnavailable)
	}
	if s.role == api.RoleProvider && s.provider.Removed() {
		h := nodehealth.Removed(s.role, s.name)
		return nil, api.Advise(fmt.Errorf("%w: %s", api.ErrUnavailable, h.Reason), "%s", h.Action)
	}
	return s.cluster, nil
}

func describeCluster(st *rpc.StatusReply) api.Cluster {
	c := api.Cluster{ID: uuidText(st.GetCluster()), Leader: st.GetLeader(), Applied: st.GetAppliedIndex(), Faults: nodehealth.Faults(st)}
	for _, n := range st.GetNodes() {
		c.Nodes = append(c.Nodes, api.Node{
			Name: n.GetName(), ID: n.GetId(), Address: n.GetAddress(), Voter: n.GetVoter(), Leader: n.GetLeader(),
			Reachable: n.GetReachable(), Packs: n.GetPacks(), PackBytes: n.GetPackBytes(), Error: plainError(n.GetError()),
			DiskBytes: n.GetDiskBytes(), FreeBytes: n.GetFreeBytes(),
		})
	}
	return c
}

// plainError is what an error of a connection between nodes says beside how gRPC wraps it.
func plainError(text string) string {
	if i := strings.LastIndex(text, "desc = "); i >= 0 {
		text = strings.Trim(text[i+len("desc = "):], `"`)
	}
	return strings.TrimPrefix(text, "transport: Error while dialing: ")
}

func uuidText(b []byte) string {
	u, err := rpc.ToUUID(b)
	if err != nil {
		return ""
	}
	return u.String()
}

// describePoint turns a point of a call into one of the API; the zero point for what can not be read.
func describePoint(m *rpc.Point) api.Point {
	p, err := rpc.ToPoint(m)
	if err != nil {
		return api.Point{}
	}
	return apiPoint(p)
}

func apiPoint(p ident.Point) api.Point {
	if p.IsZero() {
		return api.Point{}
	}
	return api.Point{Timeline: p.Timeline.String(), End: uint64(p.End), Digest: p.Digest.String()}
}
