package failover

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/intercept/ident"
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

// Gateways reaches the gateways of the standby site.
type Gateways interface {
	// Ask gives a gateway an order, and waits for the reply. The error is errNoReply after
	// replyTimeout.
	Ask(ctx context.Context, gateway string, in serveorder.Request) (serveorder.Reply, error)
	// Grant allows a gateway to read and take a group.
	Grant(ctx context.Context, group ident.GroupID, gateway string) error
}

func (c clusterAdapter) Ask(ctx context.Context, gateway string, in serveorder.Request) (reply serveorder.Reply, _ error) {
	request, err := json.Marshal(in)
	if err != nil {
		return reply, err
	}

	id := ident.NewUUID()
	began := time.Now()
	isOwn := func(o *rpc.ServeOrder) bool { return bytes.Equal(o.GetId(), id[:]) }
	defer c.removeOrders(ctx, gateway, func(o *rpc.ServeOrder) bool { return isOwn(o) || began.Sub(time.Unix(0, o.GetTime())) > orderLife })

	for time.Since(began) < replyTimeout {
		host, err := c.client.ChangeHost(ctx, rights.Gateway, gateway, func(h *rpc.HostRecord) error {
			if h.GetVersion() == 0 {
				return errors.New("the cluster knows no gateway of that name")
			}
			if !slices.ContainsFunc(h.Orders, isOwn) {
				h.Orders = append(h.Orders, &rpc.ServeOrder{Id: id[:], Time: began.UnixNano(), Request: request})
			}
			return nil
		})
		if err != nil {
			return reply, err
		}
		if i := slices.IndexFunc(host.Orders, isOwn); i >= 0 && len(host.Orders[i].Reply) > 0 {
			return decodeReply(host.Orders[i].Reply)
		}
		if err := backoff.Sleep(ctx, replyPoll); err != nil {
			return reply, err
		}
	}

	return reply, errNoReply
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

// removeOrders also works after ctx has ended. If it fails, a later call removes the orders by
// their age.
func (c clusterAdapter) removeOrders(ctx context.Context, gateway string, matches func(*rpc.ServeOrder) bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cluster.CallTimeout)
	defer cancel()
	_, _ = c.client.ChangeHost(ctx, rights.Gateway, gateway, func(h *rpc.HostRecord) error {
		h.Orders = slices.DeleteFunc(h.Orders, matches)
		return nil
	})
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
