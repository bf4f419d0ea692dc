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
	// silenceMax is how long a node may take for a call before the caller looks whether it is there at all.
	silenceMax = 3 * time.Second
	// knockTimeout bounds the question who leads, over a connection of its own.
	knockTimeout = 3 * time.Second
)

// ask makes one call to the node at addr. A node that takes long is waited for as long as it answers anything: it may have
// much to store, over a slow link. One that answers nothing, while another node says that it leads, is left as if it had said
// so itself: its process stands still, or the way to it is cut, and TCP would take much longer to find out.
func (c *Client) ask(ctx context.Context, addr string, cc *grpc.ClientConn, method string, args, reply any, opts []grpc.CallOption) error {
	call, leave := context.WithCancelCause(ctx)
	looked := make(chan struct{})
	timer := time.AfterFunc(c.silence, func() {
		defer close(looked)
		c.lookAfter(call, leave, addr)
	})
	err := FromStatus(cc.Invoke(call, method, args, reply, opts...))
	if err == nil {
		c.watchOf(addr).note()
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

// lookAfter ends a call at addr by leave once nothing answers there and another node leads.
func (c *Client) lookAfter(ctx context.Context, leave context.CancelCauseFunc, addr string) {
	w := c.watchOf(addr)
	for ctx.Err() == nil {
		leader, again := w.look(ctx, c)
		if leader != "" {
			leave(&NotLeader{Address: leader})
			return
		}
		_ = backoff.Sleep(ctx, again) // the loop looks at ctx
	}
}

// watch looks after one node for all calls that wait for it, one look at a time: a thousand calls that each made a connection to ask
// would keep the node from ever answering them.
type watch struct {
	addr string
	turn chan struct{} // has one token; who takes it looks, and guards found and leader

	found  time.Time // when the last look ended; zero: never
	leader string    // what it found: who leads in place of the node, "" for nobody

	answered atomic.Int64 // when the node last answered a call; Unix nanoseconds
}

func (c *Client) watchOf(addr string) *watch {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.mu.watches[addr]
	if w == nil {
		w = &watch{addr: addr, turn: make(chan struct{}, 1)}
		w.turn <- struct{}{}
		c.mu.watches[addr] = w
	}
	return w
}

// note says that the node has answered.
func (w *watch) note() { w.answered.Store(time.Now().UnixNano()) }

// look returns the address of a node that leads while the node that is watched answers nothing, or "" and after which time to look
// again. A node that has answered any call lately is there.
func (w *watch) look(ctx context.Context, c *Client) (leader string, again time.Duration) {
	began := time.Now()
	if quiet := began.Sub(time.Unix(0, w.answered.Load())); quiet >= 0 && quiet < c.silence {
		return "", c.silence - quiet
	}
	select {
	case <-w.turn:
	case <-ctx.Done():
		return "", 0
	}
	defer func() { w.turn <- struct{}{} }()
	if w.found.After(began) {
		return w.leader, c.silence
	}
	if _, err := c.knock(ctx, w.addr); err != nil {
		leader = c.leaderBeside(ctx, w.addr)
	}
	if ctx.Err() == nil || leader != "" {
		w.found, w.leader = time.Now(), leader
	}
	return leader, c.silence
}

// leaderBeside returns the address of a node that says that it leads, other than that at addr.
func (c *Client) leaderBeside(ctx context.Context, addr string) string {
	asked := map[string]bool{addr: true}
	queue := c.Addresses()
	for len(queue) > 0 && ctx.Err() == nil {
		next := queue[0]
		queue = queue[1:]
		if asked[next] || next == "" {
			continue
		}
		asked[next] = true
		r, err := c.knock(ctx, next)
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

// knock asks the node at addr who leads, over a connection of its own. An error that a node has answered is no error: it is
// there, and of an earlier version.
func (c *Client) knock(ctx context.Context, addr string) (*LeadReply, error) {
	ctx, cancel := context.WithTimeout(ctx, knockTimeout)
	defer cancel()
	cc, err := DialNode(addr, c.opt.TLS, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = cc.Close() }() // nothing is left to do on it
	r, err := NewClusterClient(cc).Lead(ctx, &LeadRequest{})
	if unimplemented(err) {
		return &LeadReply{}, nil
	}
	return r, err
}

func unimplemented(err error) bool { return status.Code(err) == codes.Unimplemented }
