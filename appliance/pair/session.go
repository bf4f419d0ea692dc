package pair

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair/address"
	"github.com/weirstor/weir/appliance/pair/link"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/target/release"
)

const (
	beatInterval = 250 * time.Millisecond
	flushPoll    = time.Millisecond
	inboxMax     = 64
)

// message is a message on the control connection. A receiver ignores fields that it does not know.
type message struct {
	Status   *vote.Status  `json:"status,omitempty"`
	Hello    *hello        `json:"hello,omitempty"`
	Report   *report       `json:"report,omitempty"`
	Hosts    *hostList     `json:"hosts,omitempty"`    // sent by the primary when the list has changed
	Handover bool          `json:"handover,omitempty"` // the primary is about to close the data connections, and to yield
	Resigns  bool          `json:"resigns,omitempty"`  // the primary is about to leave, and does not want the role back
	Beat     time.Duration `json:"beat,omitempty"`     // the sender's clock, which the receiver sends back as Echo
	Echo     time.Duration `json:"echo,omitempty"`
	Read     *readRequest  `json:"read,omitempty"`
	Data     *readReply    `json:"data,omitempty"`
}

// hello describes a member. It is repeated, because hooks can change while the gateway runs.
type hello struct {
	Name     string            `json:"name"`
	Version  string            `json:"version"`
	Release  string            `json:"release,omitempty"` // the greeting of package release
	Settings map[string]string `json:"settings"`
	Settled  bool              `json:"settled,omitempty"` // always set; a partner of release 0.9.0 delays the leaf key otherwise
}

// checkRelease refuses a partner whose release does not work with this one.
func (h *hello) checkRelease() error { return release.Check("gateway "+h.Name, h.Release) }

// report is the part of a member's condition that its partner shows or acts on.
type report struct {
	Carrier  bool          `json:"carrier"`
	Witness  string        `json:"witness"`
	Resync   *api.Progress `json:"resync,omitempty"`
	Obstacle string        `json:"obstacle,omitempty"` // why the secondary could not start a gateway
	Space    *api.Space    `json:"space,omitempty"`
	Full     bool          `json:"full,omitempty"` // the secondary's mirror has failed for lack of space
}

// hostList is the list of the connections at the service address.
type hostList struct {
	Connections []address.Connection `json:"connections"`
}

// session is the life of one link.
type session struct {
	link    *link.Link
	partner link.ID
	timeout time.Duration
	inbox   chan func()   // the events of the link, in order
	broken  chan struct{} // closed when the link is
	ended   chan struct{} // closed when the rules have been told
	failing sync.Once
	err     error // why the link has broken; set before broken is closed

	hello     atomic.Pointer[hello]
	report    atomic.Pointer[report]
	hosts     atomic.Pointer[hostList]
	handover  atomic.Bool
	resigned  atomic.Bool  // the partner has sent Resigns
	echoed    atomic.Int64 // when the latest answered heartbeat was sent, on the clock of sinceBoot
	roundTrip atomic.Int64

	reading sync.Mutex // held from a readRequest to its reply
	reads   chan *readRequest
	replies chan *readReply

	lastBeat time.Time // when the latest heartbeat arrived; belongs to receive until that has returned
	spent    bool      // the mirror has used the data connections; guarded by the Supervisor's mutex
}

var (
	errReplaced = errors.New("the partner has opened a new link")
	errSpent    = errors.New("the mirror needs new connections")
	errStopping = errors.New("this gateway is stopping")
	errRemoved  = errors.New("the partner was removed")
)

// fail breaks the link, unless it is broken already.
func (c *session) fail(err error) {
	c.failing.Do(func() {
		c.err = err
		c.link.Close()
		close(c.broken)
	})
}

// send sends a message, or breaks the link. If it blocks, the partner is silent, and the link
// breaks after its timeout.
func (c *session) send(m message) {
	if err := link.Send(c.link, m); err != nil {
		c.fail(err)
	}
}

// flush returns when the partner has received all earlier messages, or cannot be expected to.
func (c *session) flush() {
	sent := sinceBoot()
	c.send(message{Beat: sent})
	for c.echoed.Load() < int64(sent) && !isClosed(c.broken) && sinceBoot()-sent < c.timeout {
		time.Sleep(flushPoll)
	}
}

// post queues an event behind the messages that have arrived. It is dropped if the link is broken.
func (c *session) post(event func()) {
	select {
	case c.inbox <- event:
	case <-c.broken:
	}
}

// receive reads the control connection until the link breaks. It answers heartbeats itself, and
// passes each hello to check, and each status to received.
func (c *session) receive(check func(*hello) error, received func(vote.Status)) {
	silence := time.AfterFunc(c.timeout, func() { c.fail(fmt.Errorf("no heartbeat for %v", c.timeout)) })
	defer silence.Stop()

	for {
		m, err := link.Receive[message](c.link)
		if err == nil && m.Status != nil && m.Status.Copy != vote.Copy(c.partner) {
			err = errors.New("the partner has sent the record of another copy")
		}

		if err == nil && m.Hello != nil {
			err = check(m.Hello)
		}
		if err != nil {
			c.fail(err)
			return
		}

		silence.Reset(c.timeout)
		storeIfSet(&c.hello, m.Hello)
		storeIfSet(&c.report, m.Report)
		storeIfSet(&c.hosts, m.Hosts)
		offer(c.reads, m.Read)
		offer(c.replies, m.Data)

		if m.Handover {
			c.handover.Store(true)
		}
		if m.Resigns {
			c.resigned.Store(true)
		}

		if m.Status != nil {
			select { // a yield that has arrived must count even if the link has broken since
			case c.inbox <- func() { received(*m.Status) }:
			default:
				c.post(func() { received(*m.Status) })
			}
		}

		if now := sinceBoot(); int64(m.Echo) > c.echoed.Load() && m.Echo <= now {
			c.echoed.Store(int64(m.Echo))
			c.roundTrip.Store(int64(now - m.Echo))
		}

		if m.Beat != 0 {
			c.lastBeat = time.Now()
			c.send(message{Echo: m.Beat})
		}
	}
}

func storeIfSet[T any](p *atomic.Pointer[T], v *T) {
	if v != nil {
		p.Store(v)
	}
}

// runSession runs a link until it breaks, and returns the reason. It first breaks the previous
// link, which the partner has given up.
func (s *Supervisor) runSession(partner link.ID, l *link.Link) error {
	c := &session{
		link:    l,
		partner: partner,
		timeout: s.opt.Timeout,
		inbox:   make(chan func(), inboxMax),
		broken:  make(chan struct{}),
		ended:   make(chan struct{}),
		reads:   make(chan *readRequest, 1),
		replies: make(chan *readReply, 1),
	}
	defer close(c.ended)

	if old := s.newest.Swap(c); old != nil {
		old.fail(errReplaced)
	}

	received := make(chan struct{})
	s.tasks.Go(func() {
		defer close(received)
		c.receive((*hello).checkRelease, func(p vote.Status) { s.event(func(m *vote.Machine) vote.Step { return m.Receive(p) }) })
	})

	s.tasks.Go(func() { s.sendBeats(c) })
	s.tasks.Go(func() { s.sendHellos(c) })
	s.tasks.Go(func() { s.answerReads(c) })

	s.inSession.Lock()
	defer s.inSession.Unlock()

	if err := s.checkBeforeLink(); err != nil {
		s.noteFault(err)
		c.fail(err)
		return err
	}

	if !s.linkUp(c) {
		c.fail(errRemoved)
		return c.err
	}

	for !isClosed(received) || len(c.inbox) > 0 {
		select {
		case event := <-c.inbox:
			event()
		case <-received:
		}
	}

	s.linkDown(c)
	return c.err
}

func (s *Supervisor) linkUp(c *session) (accepted bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.state.Partner.ID != c.partner {
		return false
	}

	if s.state.Invitation.UsedBy == c.partner {
		s.state.Invitation = invitation{}
		s.mustSave()
	}

	s.run(s.machine.StayOut(s.waitsForSpace()))
	s.session = c
	s.run(s.machine.LinkUp())
	return true
}

func (s *Supervisor) linkDown(c *session) {
	s.mu.Lock()
	defer s.mu.Unlock()

	view := s.machine.View()
	if view.InSync {
		s.lastInSync = c.lastBeat
		s.opt.Event("warning", "pair.link_lost", fmt.Sprintf("the link to %s is broken: %v", s.state.Partner.Name, c.err))
	}

	if hosts := c.hosts.Load(); hosts != nil {
		s.partnerHosts = hosts.Connections
	}
	if c.err != errSpent && c.err != errReplaced {
		s.noteFault(c.err)
	}

	s.session = nil
	s.run(s.machine.LinkDown())
}

// noteFault records why there is no working link, for the status.
func (s *Supervisor) noteFault(err error) {
	if text := err.Error(); *s.fault.Swap(&text) != text {
		s.opt.Log.Info("no link to the partner", "reason", text)
	}
}

// sendBeats sends heartbeats until the link breaks. It breaks the link when the Supervisor closes.
func (s *Supervisor) sendBeats(c *session) {
	tick := time.NewTicker(beatInterval)
	defer tick.Stop()

	var sent *hostList
	for {
		n := s.network.Load()
		m := message{
			Beat: sinceBoot(),
			Report: &report{
				Carrier:  n.carrier,
				Witness:  s.reachable.Load().state,
				Resync:   s.seen.Load().resyncProgress(),
				Obstacle: *s.obstacle.Load(),
				Space:    s.ownSpace.Load(),
				Full:     s.ownDisk().full,
			},
		}

		if n.hosts != sent {
			m.Hosts, sent = n.hosts, n.hosts
		}

		c.send(m)
		select {
		case <-tick.C:
		case <-c.broken:
			return
		case <-s.ctx.Done():
			c.fail(errStopping)
		}
	}
}

// sendHellos is separate from sendBeats, because it reads files.
func (s *Supervisor) sendHellos(c *session) {
	tick := time.NewTicker(vote.TickInterval)
	defer tick.Stop()

	for {
		own := &hello{
			Name:     s.opt.Name,
			Version:  s.opt.Version,
			Release:  release.Greeting,
			Settings: s.opt.Settings(),
			Settled:  true,
		}
		s.ownHello.Store(own)
		c.send(message{Hello: own})
		select {
		case <-tick.C:
		case <-c.broken:
			return
		}
	}
}
