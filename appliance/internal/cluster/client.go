package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/monitor/nodehealth"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/readahead"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	PollInterval = time.Second     // between two polls of the cluster's status
	CallTimeout  = 5 * time.Second // for a call that a user is waiting for
	pollTimeout  = 4 * time.Second // for each call of a poll; a node waits two seconds for a frozen peer
	clusterStale = 5 * time.Second // while polls fail, an older answer is not shown as current
)

// Client is this process's view of the provider cluster. One goroutine polls the status and caches
// it. Polling has its own connection on the line, so that neither replication nor a limit delays it.
type Client struct {
	proc      *daemon.Process
	LocalNode *raftstore.Node // the provider node of this process; nil in role gateway
	book      *addressBook

	Line     rpc.Line // shared by Conn and the groups
	Conn     *rpc.Client
	Records  // its Calls use Conn
	identity *certs.Loaded
	self     Reporter
	changes  rpc.StatusWatch // used only by the polling goroutine
	clock    clockDifference // likewise
	narrow   []string        // likewise: the addresses that reportNarrowPaths has reported

	mu struct {
		sync.Mutex
		at           time.Time // time of the latest successful poll
		asked        time.Time // when the cached status was requested
		err          error     // error of the latest poll
		status       *rpc.StatusReply
		disks        []*rpc.DiskStatus
		failed       bool                 // the latest poll returned no status
		disksAt      time.Time            // time of the latest poll that returned the disks
		detachedAt   time.Time            // time of the latest uncacheDisk
		shipping     lastActivity         // when the replication connections last received data
		took         time.Duration        // duration of the latest successful poll
		leader       leaderClock          // from the latest poll that a leader has answered
		groupClients map[*rpc.Client]bool // the groups' clients, which are kept informed of the nodes' addresses
		observers    []func()             // called after each poll

		newer   map[string]groupAnswer       // by group ID: the results of RefreshGroup since asked
		groups  map[string]*rpc.GroupStatus  // index of status, by the bytes of the group ID
		disksOf map[string][]*rpc.DiskStatus // index of disks, with the same key
	}
}

// New returns a client that is not connected until Start.
func New(p *daemon.Process) *Client {
	c := &Client{proc: p}
	c.Line.Reads = readahead.NewPool(p.Memory.Reads, c.Line.RoundTrip)
	return c
}

// Reporter supplies what a gateway reports about itself.
type Reporter interface {
	// Request returns the status request for the next poll.
	Request() *rpc.StatusRequest
	// ReportShutdown is the last call before the connection is closed.
	ReportShutdown(rpc.ProviderClient)
}

// Start connects to the cluster with the identity l, and starts polling. local is nil if this
// process runs no provider node.
func (c *Client) Start(l *certs.Loaded, local *raftstore.Node, self Reporter) (err error) {
	c.LocalNode, c.self, c.book = local, self, &addressBook{proc: c.proc, local: local}
	if c.Conn, err = rpc.Dial(rpc.ClientOptions{Addresses: c.book.providers(), TLS: l.TLS(), Line: &c.Line}); err != nil {
		return err
	}

	c.Calls = rpc.NewProviderClient(c.Conn)
	c.identity = l
	c.mu.groupClients = make(map[*rpc.Client]bool)
	if local == nil { // reads of points cross the link between the sites
		c.Calls = blocksync.NewProviderClient(c.Conn)
	}

	c.proc.Closers.Add("connection to the cluster", func() error {
		c.self.ReportShutdown(c.Calls)
		return c.Conn.Close()
	})

	c.proc.Closers.Add("read-ahead", c.Line.Reads.Close)
	c.proc.Closers.Run("view of the cluster", c.watch)
	return nil
}

// watch polls the cluster every PollInterval, and records the addresses of its nodes.
func (c *Client) watch(ctx context.Context) {
	tick := time.NewTicker(PollInterval)
	defer tick.Stop()

	for {
		c.poll(ctx)
		c.Line.Measure()
		c.notifyObservers()
		addresses := c.Conn.AddressBook()
		if status, _, err := c.Latest(); err == nil && len(addresses) == 0 { // the nodes do not publish an address book
			addresses = memberAddresses(status)
		}

		c.shareAddresses(addresses)
		c.book.remember(addresses)
		c.reportNarrowPaths()

		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// Dial returns a client for one group's data, whose bytes are counted and limited in traffic. All
// groups share the connections of one rpc.Line.
func (c *Client) Dial(traffic *rpc.Traffic) (client *rpc.Client, hangUp func() error, err error) {
	if client, err = rpc.Dial(rpc.ClientOptions{
		Addresses: c.book.providers(),
		TLS:       c.identity.TLS(),
		Traffic:   traffic,
		Line:      &c.Line,
	}); err != nil {
		return nil, nil, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	c.mu.groupClients[client] = true
	return client, func() error {
		c.mu.Lock()
		delete(c.mu.groupClients, client)
		c.mu.Unlock()
		return client.Close()
	}, nil
}

// OnPoll registers f to be called by the polling goroutine after each poll.
func (c *Client) OnPoll(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.observers = append(c.mu.observers, f)
}

func (c *Client) notifyObservers() {
	c.mu.Lock()
	seen := c.mu.observers
	c.mu.Unlock()
	for _, f := range seen {
		f()
	}
}

// ResponseTime returns how long the latest successful poll took.
func (c *Client) ResponseTime() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.took
}

// shareAddresses passes the nodes' addresses to the groups' connections, so that these find the
// cluster even if all nodes have moved.
func (c *Client) shareAddresses(addresses []string) {
	c.mu.Lock()
	clients := slices.Collect(maps.Keys(c.mu.groupClients))
	c.mu.Unlock()
	for _, client := range clients {
		client.SetAddressBook(addresses)
	}
}

func memberAddresses(st *rpc.StatusReply) []string {
	var l []string
	for _, n := range st.GetNodes() {
		l = append(l, n.GetAddress())
	}
	return l
}

// SendReport sends this gateway's report now, so that the next command at a node does not precede
// it. After a failure, the next poll sends it.
func (c *Client) SendReport(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	_, _ = c.Calls.Status(ctx, c.self.Request())
}

func (c *Client) poll(ctx context.Context) {
	timeout := pollTimeout + 2*c.Line.RoundTrip()
	call, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	request := c.self.Request()
	if report := request.GetGateway(); report != nil {
		report.ClockAheadSeconds = c.clock.lastingSeconds()
	}

	began, ownClock := time.Now(), c.proc.Clock.Now()
	status, err := c.changes.Status(call, c.Calls, request)
	took := time.Since(began)
	c.clock.observe(ownClock, ownClock.Add(took), status.GetClock())

	var disks *rpc.DisksReply
	if err == nil {
		call, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		disks, err = c.changes.Disks(call, c.Calls)
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	if clock := status.GetClock(); clock != 0 {
		c.mu.leader = leaderClock{shown: time.Unix(0, clock), received: began.Add(took), took: took}
	}

	c.mu.err, c.mu.failed = err, status == nil
	if status != nil {
		c.mu.at, c.mu.took = time.Now(), took
		c.storeStatusLocked(status, began)
	}

	// A poll that began before a disk was detached may still list that disk.
	if err == nil && began.After(c.mu.detachedAt) {
		c.mu.disksAt, c.mu.disks = c.mu.at, disks.GetDisks()
		c.mu.disksOf = make(map[string][]*rpc.DiskStatus)
		for _, d := range c.mu.disks {
			id := string(d.GetDisk().GetGroup())
			c.mu.disksOf[id] = append(c.mu.disksOf[id], d)
		}
	}

	c.mu.shipping.note(c.Line.Received())
}

// storeStatusLocked caches status, except for what was requested later.
func (c *Client) storeStatusLocked(status *rpc.StatusReply, asked time.Time) {
	if !asked.After(c.mu.asked) {
		return
	}

	c.mu.asked = asked
	maps.DeleteFunc(c.mu.newer, func(_ string, a groupAnswer) bool { return !a.asked.After(asked) })
	c.mu.status = withGroups(status, c.mu.newer)
	c.indexGroupsLocked()
}

func (c *Client) indexGroupsLocked() {
	groups := c.mu.status.GetGroups()
	c.mu.groups = make(map[string]*rpc.GroupStatus, len(groups))
	for _, g := range groups {
		c.mu.groups[string(g.GetGroup())] = g
	}
	c.proc.EventLog.SetHomeNames(describe.HomeNames(groups))
}

// KnownGroups returns the groups of the cached status, even if it is stale. It is for finding their
// names, which must also work during an outage. The caller must not modify them.
func (c *Client) KnownGroups() []*rpc.GroupStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.status.GetGroups()
}

// freshLocked reports whether the cached status is recent enough to be shown as current.
func (c *Client) freshLocked() bool {
	return c.mu.status != nil && (!c.mu.failed || time.Since(c.mu.at) < clusterStale)
}

// Latest returns the cached status and disks, and the error of the latest poll. A stale status is
// returned as nil, and stale disks have the state api.DiskUnknown.
func (c *Client) Latest() (*rpc.StatusReply, []*rpc.DiskStatus, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	err := c.mu.err
	if c.mu.status == nil && err == nil {
		err = fmt.Errorf("%w: the provider cluster has not answered yet", api.ErrUnavailable)
	}

	switch {
	case !c.freshLocked():
		return nil, unknownDisks(c.mu.disks), err
	case err != nil && time.Since(c.mu.disksAt) >= clusterStale:
		return c.mu.status, unknownDisks(c.mu.disks), err
	}

	return c.mu.status, c.mu.disks, err
}

// LatestOf is Latest for one group. The status is nil if the cluster does not know the group or has
// not answered recently.
func (c *Client) LatestOf(id ident.GroupID) (*rpc.GroupStatus, []*rpc.DiskStatus, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.freshLocked() {
		return nil, nil, cmp.Or(c.mu.err, api.ErrUnavailable)
	}
	return c.mu.groups[string(id.UUID[:])], c.mu.disksOf[string(id.UUID[:])], c.mu.err
}

// Refresh requests the current status, caches it, and returns it. Its cost grows with the number of
// groups, so work that is done for each group uses RefreshGroup.
func (c *Client) Refresh(ctx context.Context) (*rpc.StatusReply, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()

	asked := time.Now()
	st, err := c.Calls.Status(ctx, &rpc.StatusRequest{})
	if err != nil {
		return nil, apierr.FromCluster(err)
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	c.storeStatusLocked(st, asked)
	c.mu.at = time.Now()
	return st, nil
}

// Up returns c, or an error if the system is still starting or this node was removed from the
// cluster.
func (c *Client) Up() (*Client, error) {
	if err := c.proc.CheckStarted(); err != nil {
		return nil, err
	}
	if c.proc.Role == api.RoleProvider && c.LocalNode.Removed() {
		h := nodehealth.Removed(c.proc.Role, c.proc.CertName)
		return nil, api.Advise(fmt.Errorf("%w: %s", api.ErrUnavailable, h.Reason), "%s", h.Action)
	}
	return c, nil
}

// LongTimeout bounds a call to the cluster while writes are held, or after a point of no return.
// Waiting for a busy cluster costs less than a cutover that is rolled back, or that stops until an
// operator repeats it.
const LongTimeout = time.Minute

// ElectionGrace is how long calls may be retried before that is reported. It is longer than a
// leader election takes.
const ElectionGrace = 10 * time.Second

// GroupByID returns the group with the given UUID from a status, or nil.
func GroupByID(st *rpc.StatusReply, id string) *rpc.GroupStatus {
	for _, g := range st.GetGroups() {
		if describe.UUID(g.GetGroup()) == id {
			return g
		}
	}
	return nil
}

// IngestPoll is the interval between attempts to read a point that the cluster may not have
// ingested yet.
const IngestPoll = 20 * time.Millisecond

// addressBook stores the addresses of the cluster's nodes across restarts.
type addressBook struct {
	proc  *daemon.Process
	local *raftstore.Node // nil in role gateway
}

// providers returns the initial addresses: the configured ones and those that a gateway has learned
// earlier, because nodes may have moved since the configuration was written. A host name is
// resolved again at each connection attempt.
func (s *addressBook) providers() []string {
	list := slices.Clone(s.proc.Config.Providers)
	if s.local != nil {
		list = []string{s.local.Address()}
		if s.proc.Role == api.RoleProvider || s.local.IsOnlyMember() {
			return list
		}
	}

	learnt, err := certs.Members(s.proc.Config.Data)
	if err != nil {
		s.proc.Log.Warn("the saved addresses of the provider nodes cannot be read", "err", err)
	}

	for _, a := range learnt {
		if !slices.Contains(list, a) {
			list = append(list, a)
		}
	}

	return list
}

// remember stores the nodes' addresses in a gateway's data directory, and next to certificates that
// were obtained by joining. The next start then finds the cluster even if all nodes have moved.
func (s *addressBook) remember(addresses []string) {
	if len(addresses) == 0 {
		return
	}
	if s.proc.Role == api.RoleGateway || s.proc.Role == api.RoleAll && s.proc.Config.Listens() {
		s.keepMembers(s.proc.Config.Data, addresses)
	}
	if known, err := certs.Members(daemon.CertsDir(s.proc.Config)); err == nil && len(known) > 0 {
		s.keepMembers(daemon.CertsDir(s.proc.Config), addresses)
	}
}

func (s *addressBook) keepMembers(dir string, addresses []string) {
	known, err := certs.Members(dir)
	addresses = slices.Sorted(slices.Values(addresses))
	slices.Sort(known)
	if err == nil && slices.Equal(known, addresses) {
		return
	}
	if err := certs.SaveMembers(s.proc.Files, dir, addresses); err != nil {
		s.proc.Log.Warn("the addresses of the provider nodes could not be saved", "dir", dir, "err", err)
	}
}
