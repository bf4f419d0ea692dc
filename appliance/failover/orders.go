package failover

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

const (
	replyPoll    = 100 * time.Millisecond
	replyTimeout = 20 * time.Second
	orderLife    = 5 * time.Minute // an older order was left behind by a node that has stopped
)

var errNoReply = api.Advise(errors.New("it does not answer"), "check that it is running, and that it and all nodes have been upgraded")

var errUnknownGateway = errors.New("the cluster knows no gateway of that name")

// Gateways reaches the gateways of the standby site.
type Gateways interface {
	// Ask gives a gateway an order, and waits for the reply. The error is errNoReply if the gateway
	// has answered no order for replyTimeout. A gateway that is online may only be overloaded, and
	// gets gatewayPatience instead.
	Ask(ctx context.Context, gateway string, in serveorder.Request) (serveorder.Reply, error)
	// Grant allows a gateway to read and take a group.
	Grant(ctx context.Context, group ident.GroupID, gateway string) error
	// Withdraw ends the right of a gateway to read and take a group that it does not hold.
	Withdraw(ctx context.Context, group ident.GroupID, gateway string) error
	// Revoke makes the cluster refuse all certificates of a gateway.
	Revoke(ctx context.Context, gateway string) error
	// Contact returns whether a gateway is calling this node's cluster, or is revoked.
	Contact(gateway string) contact.State
}

// hostRecords is the part of cluster.Records that carries orders.
type hostRecords interface {
	ChangeHost(ctx context.Context, role, name string, change func(*rpc.HostRecord) error) (*rpc.HostRecord, error)
}

// orderSender implements Gateways.Ask. It is safe for concurrent use.
type orderSender struct {
	records hostRecords
	online  func(gateway string) bool // reports whether a gateway is calling the cluster

	mu     sync.Mutex
	queues map[string]*orderQueue // by gateway
}

func newOrderSender(records hostRecords, online func(gateway string) bool) *orderSender {
	return &orderSender{records: records, online: online, queues: map[string]*orderQueue{}}
}

func (s *orderSender) queueOf(gateway string) *orderQueue {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.queues[gateway] == nil {
		s.queues[gateway] = &orderQueue{records: s.records, gateway: gateway}
	}
	return s.queues[gateway]
}

func (s *orderSender) Ask(ctx context.Context, gateway string, in serveorder.Request) (none serveorder.Reply, _ error) {
	request, err := json.Marshal(in)
	if err != nil {
		return none, err
	}

	queue := s.queueOf(gateway)
	own := queue.add(request)
	defer queue.withdraw(ctx, own)

	for {
		if err := queue.exchangeIfDue(ctx); err != nil {
			return none, err
		}

		reply, silence := queue.result(own)
		gone := silence > replyTimeout && !s.online(gateway)
		switch {
		case reply != nil:
			return decodeReply(reply)
		case gone || silence > gatewayPatience:
			return none, errNoReply
		}

		if err := backoff.Sleep(ctx, replyPoll); err != nil {
			return none, err
		}
	}
}

// orderQueue holds this node's orders for one gateway. The callers that wait for replies take turns
// at exchanging all orders with the gateway's record, so that they do not compete for it.
type orderQueue struct {
	records hostRecords
	gateway string

	exchanging sync.Mutex // held during an exchange
	exchanged  time.Time  // when the latest successful exchange began; guarded by exchanging

	mu       sync.Mutex // also guards the fields of the orders
	orders   []*order   // until an exchange has seen that they have left the record
	answered time.Time  // when the latest reply arrived
}

type order struct {
	id      ident.UUID
	request []byte
	added   time.Time
	reply   []byte
	ended   bool // it was answered or withdrawn
}

func (q *orderQueue) add(request []byte) *order {
	q.mu.Lock()
	defer q.mu.Unlock()

	o := &order{id: ident.NewUUID(), request: request, added: time.Now()}
	q.orders = append(q.orders, o)
	return o
}

// result returns the reply to o, or nil. silence is for how long o has waited while the gateway has
// answered no other order either.
func (q *orderQueue) result(o *order) (reply []byte, silence time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return o.reply, min(time.Since(o.added), time.Since(q.answered))
}

// withdraw removes an unanswered order from the record, also after ctx has ended. If that fails, the
// next exchange removes it.
func (q *orderQueue) withdraw(ctx context.Context, o *order) {
	q.mu.Lock()
	answered := o.ended
	o.ended = true
	q.mu.Unlock()

	if answered {
		return
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cluster.CallTimeout)
	defer cancel()

	for !q.exchanging.TryLock() {
		if backoff.Sleep(ctx, replyPoll) != nil {
			return
		}
	}
	defer q.exchanging.Unlock()
	_ = q.exchangeLocked(ctx)
}

// exchangeIfDue does nothing if another caller is exchanging the orders, or has just done so.
func (q *orderQueue) exchangeIfDue(ctx context.Context) error {
	if !q.exchanging.TryLock() {
		return nil
	}
	defer q.exchanging.Unlock()

	if time.Since(q.exchanged) < replyPoll {
		return nil
	}
	return q.exchangeLocked(ctx)
}

// exchangeLocked collects the replies, removes the orders that have ended, and adds the new ones, all
// in one change of the record.
func (q *orderQueue) exchangeLocked(ctx context.Context) error {
	began := time.Now()
	var removed []*order
	_, err := q.records.ChangeHost(ctx, rights.Gateway, q.gateway, func(h *rpc.HostRecord) error {
		if h.GetVersion() == 0 {
			removed = q.update(&rpc.HostRecord{})
			return errUnknownGateway
		}
		removed = q.update(h)
		return nil
	})
	if err != nil && !errors.Is(err, errUnknownGateway) {
		return err
	}

	q.mu.Lock()
	defer q.mu.Unlock()

	q.orders = slices.DeleteFunc(q.orders, func(o *order) bool { return slices.Contains(removed, o) })
	if err == nil {
		q.exchanged = began
	}
	return err
}

// update makes the change of exchangeLocked to h, and returns the orders that have ended. It can be
// repeated.
func (q *orderQueue) update(h *rpc.HostRecord) (ended []*order) {
	q.mu.Lock()
	defer q.mu.Unlock()

	now := time.Now()
	for _, o := range q.orders {
		i := slices.IndexFunc(h.Orders, func(stored *rpc.ServeOrder) bool { return bytes.Equal(stored.GetId(), o.id[:]) })
		if i >= 0 && len(h.Orders[i].GetReply()) > 0 && !o.ended {
			o.reply = h.Orders[i].GetReply()
			o.ended = true
			q.answered = now
		}

		switch {
		case o.ended && i >= 0:
			h.Orders = slices.Delete(h.Orders, i, i+1)
		case !o.ended && i < 0:
			h.Orders = append(h.Orders, &rpc.ServeOrder{Id: o.id[:], Time: now.UnixNano(), Request: o.request})
		}

		if o.ended {
			ended = append(ended, o)
		}
	}

	h.Orders = slices.DeleteFunc(h.Orders, func(o *rpc.ServeOrder) bool { return now.Sub(time.Unix(0, o.GetTime())) > orderLife })
	return ended
}

func decodeReply(text []byte) (reply serveorder.Reply, _ error) {
	if err := json.Unmarshal(text, &reply); err != nil {
		return reply, fmt.Errorf("its reply cannot be read: %w", err)
	}
	if reply.Error != "" {
		return reply, api.Advise(errors.New(reply.Error), "%s", reply.Advice)
	}
	return reply, nil
}

func (c clusterAdapter) Grant(ctx context.Context, group ident.GroupID, gateway string) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	_, err := rpc.NewRightsClient(c.client.Conn).Grant(ctx, &rpc.GrantRequest{Group: group.UUID[:], Gateway: gateway})
	if errors.Is(err, rpc.ErrInUse) { // it counts as the owner
		return nil
	}
	return apierr.FromCluster(err)
}

func (c clusterAdapter) Withdraw(ctx context.Context, group ident.GroupID, gateway string) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	_, err := rpc.NewRightsClient(c.client.Conn).Grant(ctx, &rpc.GrantRequest{Group: group.UUID[:], Gateway: gateway, Withdraw: true})
	if errors.Is(err, rpc.ErrUnknown) { // it has no right already
		return nil
	}
	return apierr.FromCluster(err)
}

func (c clusterAdapter) Revoke(ctx context.Context, gateway string) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	_, err := rpc.NewRightsClient(c.client.Conn).Revoke(ctx, &rpc.RevokeRequest{Name: gateway, Role: rights.Gateway})
	return apierr.FromCluster(err)
}

func (c clusterAdapter) Contact(gateway string) contact.State {
	if c.client.LocalNode.IsRevoked(gateway) {
		return contact.Revoked
	}
	return c.client.LocalNode.KnownContact(gateway).State
}
