package failover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/replicate/rpc"
)

// No member of a batch reads the state of the others.
func TestCostOfAGroupIsConstant(t *testing.T) {
	perGroup := map[int]int{}
	for _, groups := range []int{8, 32} {
		scenario(t, fmt.Sprint(groups), func(s *fakeSite) {
			for i := range groups - 1 {
				s.addGroup(fmt.Sprint("g", i), fmt.Sprint("db", i), fmt.Sprint("log", i))
			}
			s.succeeds(request{Groups: []string{"gw"}})
			perGroup[groups] = s.listings / groups
		})
	}

	if perGroup[8] == 0 || perGroup[32] > perGroup[8] {
		t.Errorf("groups and disks that were read for each group, by the number of groups: %v", perGroup)
	}
}

// gatewayRecord is the host record of a gateway. It counts the node's accesses.
type gatewayRecord struct {
	mu       sync.Mutex
	record   *rpc.HostRecord
	accesses int
}

func (r *gatewayRecord) ChangeHost(_ context.Context, _, _ string, change func(*rpc.HostRecord) error) (*rpc.HostRecord, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.accesses++
	next := proto.CloneOf(r.record)
	if err := change(next); err != nil {
		return nil, err
	}
	r.record = next
	return proto.CloneOf(next), nil
}

// answer replies to some of the open orders. Each reply repeats the Since of its request.
func (r *gatewayRecord) answer(count int) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, o := range r.record.Orders {
		var in serveorder.Request
		if count > 0 && o.Reply == nil && json.Unmarshal(o.Request, &in) == nil {
			o.Reply, _ = json.Marshal(serveorder.Reply{Available: in.Since})
			count--
		}
	}
}

// askTogether sends orders concurrently while gateway runs, and returns how many got no reply.
func askTogether(t *testing.T, orders int, online bool, gateway func(*gatewayRecord)) (unanswered, accesses int) {
	synctest.Test(t, func(t *testing.T) {
		r := &gatewayRecord{record: &rpc.HostRecord{Version: 1}}
		sender := newOrderSender(r, func(string) bool { return online })
		errs := make([]error, orders)
		var asking sync.WaitGroup
		for i := range orders {
			asking.Go(func() {
				var reply serveorder.Reply
				reply, errs[i] = sender.Ask(t.Context(), "gw2", serveorder.Request{Since: int64(i)})
				if errs[i] == nil && reply.Available != int64(i) {
					t.Errorf("order %d has got the reply to order %d", i, reply.Available)
				}
			})
		}

		gateway(r)
		asking.Wait()
		for _, err := range errs {
			if errors.Is(err, errNoReply) {
				unanswered++
			} else if err != nil {
				t.Error(err)
			}
		}

		accesses = r.accesses
		if len(r.record.Orders) > 0 {
			t.Errorf("%d orders were left in the record", len(r.record.Orders))
		}
	})
	return unanswered, accesses
}

// answerAfter returns a gateway that answers the given number of orders after each pause.
func answerAfter(orders int, pauses ...time.Duration) func(*gatewayRecord) {
	return func(r *gatewayRecord) {
		for _, pause := range pauses {
			time.Sleep(pause)
			r.answer(orders)
		}
	}
}

func TestOrdersShareTheRecord(t *testing.T) {
	_, alone := askTogether(t, 1, true, answerAfter(1, time.Second))
	unanswered, together := askTogether(t, 32, true, answerAfter(32, time.Second))
	if unanswered > 0 || together > alone+2 {
		t.Errorf("32 orders need %d accesses to the record, and one needs %d; %d are unanswered", together, alone, unanswered)
	}
}

func TestLateReplies(t *testing.T) {
	const late = replyTimeout - time.Second
	for name, c := range map[string]struct {
		online     bool
		gateway    func(*gatewayRecord)
		unanswered int
	}{
		"any reply is a sign of life": {false, answerAfter(1, late, late, late), 0},
		"online, but overloaded":      {true, answerAfter(3, 3*replyTimeout), 0},
		"down":                        {false, answerAfter(3, replyTimeout+time.Second), 3},
		"online, but one is stuck":    {true, answerAfter(2, time.Second), 1},
	} {
		t.Run(name, func(t *testing.T) {
			if unanswered, _ := askTogether(t, 3, c.online, c.gateway); unanswered != c.unanswered {
				t.Errorf("%d orders are unanswered, want %d", unanswered, c.unanswered)
			}
		})
	}
}
