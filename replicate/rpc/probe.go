package rpc

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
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

// callNode makes one call to the node at addr. It waits for a slow node as long as the node answers
// any call, because it may be storing much data over a slow link. If the node answers nothing and
// another node claims to lead, ask returns a NotLeader that points to that leader. The node's
// process has then stalled or its network path is cut, which TCP would take much longer to detect.
func (c *Client) callNode(ctx context.Context, addr string, cc *grpc.ClientConn, method string, args, reply any, opts []grpc.CallOption) error {
	call, leave := context.WithCancelCause(ctx)
	looked := make(chan struct{})
	timer := time.AfterFunc(c.probeAfter, func() {
		defer close(looked)
		c.monitorCall(call, leave, addr)
	})

	err := FromStatus(cc.Invoke(call, method, args, reply, opts...))
	if err == nil {
		c.proberOf(addr).note()
	}

	var moved *NotLeader
	if err != nil && errors.As(context.Cause(call), &moved) && ctx.Err() == nil {
		err = moved
	}

	leave(nil)
	if !timer.Stop() {
		<-looked
	}
	return err
}

// monitorCall monitors a call to addr, and cancels it with leave once that node is unresponsive and
// another node leads.
func (c *Client) monitorCall(ctx context.Context, leave context.CancelCauseFunc, addr string) {
	w := c.proberOf(addr)
	for ctx.Err() == nil {
		leader, again := w.probe(ctx, c)
		if leader != "" {
			leave(&NotLeader{Address: leader})
			return
		}
		_ = backoff.Sleep(ctx, again) // the loop checks ctx
	}
}

// prober probes one node on behalf of all calls that wait for it, one probe at a time. If a
// thousand calls each opened a connection to probe the node, it would never get to answer them.
type prober struct {
	addr  string
	token chan struct{} // holds one token; its holder runs the probe and may access found and leader

	found  time.Time // when the last probe ended; zero: never
	leader string    // result of the last probe: the node that leads instead, or ""

	answered atomic.Int64 // when the node last answered a call; Unix nanoseconds
}

func (c *Client) proberOf(addr string) *prober {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.mu.watches[addr]
	if w == nil {
		w = &prober{addr: addr, token: make(chan struct{}, 1)}
		w.token <- struct{}{}
		c.mu.watches[addr] = w
	}
	return w
}

// note records that the node has answered a call.
func (w *prober) note() { w.answered.Store(time.Now().UnixNano()) }

// probe returns the leader's address if the watched node is unresponsive and another node leads.
// Otherwise it returns "" and the time after which to look again. A node that recently answered any
// call is not probed.
func (w *prober) probe(ctx context.Context, c *Client) (leader string, again time.Duration) {
	began := time.Now()
	if quiet := began.Sub(time.Unix(0, w.answered.Load())); quiet >= 0 && quiet < c.probeAfter {
		return "", c.probeAfter - quiet
	}

	select {
	case <-w.token:
	case <-ctx.Done():
		return "", 0
	}
	defer func() { w.token <- struct{}{} }()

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
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	cc, err := DialNode(addr, c.opt.TLS, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = cc.Close() }() // the connection is no longer needed

	return NewClusterClient(cc).Lead(ctx, &LeadRequest{})
}

func unimplemented(err error) bool { return status.Code(err) == codes.Unimplemented }
