package rpc

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/target/backoff"
)

const (
	// probeAfter is how long a call may go unanswered before the client probes whether the node is
	// alive.
	probeAfter = 3 * time.Second
	// probeTimeout bounds one probe, which asks a node for the leader over a separate connection.
	probeTimeout = 3 * time.Second
)

// errSilent is the RetryReason of calls that wait for a node from which nothing arrives.
var errSilent = status.Error(codes.Unavailable, "i/o timeout")

// callNode makes one call to the node at addr. It waits for a slow node as long as anything arrives
// from the node, because it may be storing much data over a slow link. If nothing does and another
// node claims to lead, callNode returns a NotLeader that points to that leader. The node's process
// has then stalled or its network path is cut, which TCP would take much longer to detect.
func (c *Client) callNode(ctx context.Context, addr, method string, args, reply any, opts []grpc.CallOption) error {
	size := messageBytes(args)
	l, err := c.lane(c.opt.Traffic.laneFor(addr, size))
	if err != nil {
		return err
	}

	call, leave := context.WithCancelCause(ctx)
	defer context.AfterFunc(c.closed, func() { leave(nil) })()

	settle := c.paceRead(call, addr, args, opts)

	looked := make(chan struct{})
	timer := time.AfterFunc(c.probeAfter, func() {
		defer close(looked)
		c.monitorCall(call, leave, l)
	})

	var node peer.Peer
	var trailer metadata.MD
	opts = append(slices.Clip(opts), grpc.Peer(&node), grpc.Trailer(&trailer))
	err = c.opt.Traffic.send(call, leave, l, size, reply, func() error {
		return FromStatus(l.cc.Invoke(call, method, args, reply, opts...))
	})

	settle(messageBytes(reply))
	if err == nil {
		l.node.local.Store(sameComputer(&node, trailer))
	}

	cause := context.Cause(call)
	left := errors.As(cause, new(*NotLeader)) || errors.Is(cause, errRerouted)
	if err != nil && left && ctx.Err() == nil {
		err = cause
	}

	leave(nil)
	if !timer.Stop() {
		<-looked
	}
	return err
}

// monitorCall monitors a call on l, and cancels it with leave once that node is unresponsive and
// another node leads. Until then, it reports a silent node as the client's RetryReason.
func (c *Client) monitorCall(ctx context.Context, leave context.CancelCauseFunc, l *lane) {
	for ctx.Err() == nil {
		leader, again := l.node.probe(ctx, c)
		if leader != "" {
			leave(&NotLeader{Address: leader})
			return
		}

		if quiet := l.node.sinceHeard(); l.silent() && quiet >= silenceReported {
			c.trouble.note(errSilent, time.Now().Add(-quiet))
		}
		_ = backoff.Sleep(ctx, again) // the loop checks ctx
	}
}

// prober probes one node on behalf of all calls of a Line that wait for it, one probe at a time. If
// a thousand calls each opened a connection to probe the node, it would never get to answer them.
type prober struct {
	addr  string
	token chan struct{} // the sender of its one element runs the probe, and may access found and leader

	found  time.Time // when the last probe ended; zero: never
	leader string    // result of the last probe: the node that leads instead, or ""

	heard atomic.Int64 // when data last arrived from the node; Unix nanoseconds
	local atomic.Bool  // the latest answer has come from this computer
}

func (w *prober) noteHeard() { w.heard.Store(time.Now().UnixNano()) }

func (w *prober) sinceHeard() time.Duration { return time.Since(time.Unix(0, w.heard.Load())) }

// probe returns the leader's address if the watched node is unresponsive and another node leads.
// Otherwise it returns "" and the time after which to look again. A node is not probed if data has
// recently arrived from it, or if there is no other node to turn to.
func (w *prober) probe(ctx context.Context, c *Client) (leader string, again time.Duration) {
	began := time.Now()
	if quiet := w.sinceHeard(); quiet >= 0 && quiet < c.probeAfter {
		return "", c.probeAfter - quiet
	}
	if len(c.Addresses()) == 1 {
		return "", c.probeAfter
	}

	select {
	case w.token <- struct{}{}:
	case <-ctx.Done():
		return "", 0
	}
	defer func() { <-w.token }()

	// A probe that has found no other leader holds for all calls until the next one is due.
	if w.leader == "" && began.Sub(w.found) < c.probeAfter {
		return "", c.probeAfter - max(0, began.Sub(w.found))
	}
	if w.found.After(began) {
		return w.leader, c.probeAfter
	}
	if _, err := c.probeNode(ctx, w.addr); err != nil {
		leader = c.otherLeader(ctx, w.addr)
	}
	if ctx.Err() == nil || leader != "" {
		w.found, w.leader = time.Now(), leader
	}
	return leader, c.probeAfter
}

// otherLeader returns the address of a node other than addr that claims to lead, or "" if there is
// none.
func (c *Client) otherLeader(ctx context.Context, addr string) string {
	asked := map[string]bool{addr: true}
	queue := c.Addresses()
	for len(queue) > 0 && ctx.Err() == nil {
		next := queue[0]
		queue = queue[1:]
		if asked[next] || next == "" {
			continue
		}

		asked[next] = true
		r, err := c.probeNode(ctx, next)
		switch {
		case err != nil:
		case r.GetLeading():
			return next
		default:
			queue = append([]string{r.GetAddress()}, queue...)
		}
	}

	return ""
}

// probeNode asks the node at addr for the leader, over a separate connection.
func (c *Client) probeNode(ctx context.Context, addr string) (*LeadReply, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout+handshakeTrips*c.opt.Line.RoundTrip())
	defer cancel()

	cc, err := DialNode(addr, c.opt.TLS)
	if err != nil {
		return nil, err
	}
	defer func() { _ = cc.Close() }() // the connection is no longer needed

	return NewClusterClient(cc).Lead(ctx, &LeadRequest{})
}
