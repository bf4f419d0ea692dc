package failback

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// countingStore counts the bytes that are read and written.
type countingStore struct {
	bytes atomic.Int64

	mu       sync.Mutex
	document string
}

func (s *countingStore) Cached() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.document
}

func (s *countingStore) Load(context.Context) (string, error) {
	document := s.Cached()
	s.bytes.Add(int64(len(document)))
	return document, nil
}

func (s *countingStore) Swap(_ context.Context, before, after string) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.document != before {
		return ErrChanged
	}
	s.document = after
	s.bytes.Add(int64(len(after)))
	return nil
}

// bytesPerGroup fails the groups of a gateway back, and returns the bytes of the record and of the
// replies for each group. Every daemon does one task at a time, so the results arrive one by one.
func bytesPerGroup(t *testing.T, groups int) (bytes int64) {
	synctest.Test(t, func(t *testing.T) {
		store := &countingStore{}
		c := &Coordinator{Store: store, Event: func(_, _, _ string) {}}
		r := &Record{ID: "first", Node: "p1"}
		for i := range groups {
			name := fmt.Sprint("g", i)
			r.Machines = append(r.Machines, &Machine{Facts: Facts{Name: name, Group: name, Home: "gw1", Served: true}})
		}

		in := api.FailbackRequest{FailbackScope: api.FailbackScope{Machine: "gw1"}}
		if err := c.Begin(t.Context(), in, func() (*Record, error) { return r, nil }); err != nil {
			t.Fatal(err)
		}

		var daemons sync.WaitGroup
		t.Cleanup(daemons.Wait)
		for _, caller := range []Caller{node, {Name: "gw1"}, {Name: "gw2"}} {
			exchange := func(ctx context.Context, in Report) (State, error) {
				state, err := c.Exchange(ctx, caller, in)
				reply, _ := json.Marshal(state)
				store.bytes.Add(int64(len(reply)))
				return state, err
			}

			busy := make(chan struct{}, 1)
			execute := func(_ context.Context, o Order, _ func(api.Progress)) (Result, error) {
				if o.Task != Follow {
					busy <- struct{}{}
					time.Sleep(5 * time.Millisecond)
					<-busy
				}
				return Result{Protector: "gw2"}, nil
			}
			daemons.Go(func() { NewAgent(exchange, execute).Run(t.Context()) })
		}

		for began := time.Now(); c.Runs()[0].Stage != api.StageDone; time.Sleep(time.Second) {
			if time.Since(began) > patience {
				t.Fatalf("the failback is stuck: %+v", c.Runs()[0])
			}
		}
		bytes = store.bytes.Load() / int64(groups)
	})
	return bytes
}

func TestCostOfAGroupIsConstant(t *testing.T) {
	few, many := bytesPerGroup(t, 16), bytesPerGroup(t, 64)
	t.Logf("bytes for each group: %d with 16 groups, and %d with 64", few, many)
	if many > few*3/2 {
		t.Error("the cost of a group grows with the number of groups")
	}
}
