package planmove

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// site has db in the first step, and web and wiki in the second. wiki shares its host with db.
type site struct {
	mu     sync.Mutex
	record Record
	log    []string
	cut    map[string]bool // gateways that cannot reach the node
	at     func(s *site, event string) error
}

func (s *site) exchange(gateway string, in Report) (Orders, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.cut[gateway] {
		return Orders{}, errors.New("no route")
	}

	for i, m := range s.record.Members {
		if u, news := s.record.News(m, gateway, in); news {
			s.record.Members[i].Stage = u.Stage
			s.record.Members[i].Fail(u.Error)
		}
	}

	s.record.Advance(time.Now(), func(group string) bool { return group == "web" && s.cut["gw2"] })
	return s.record.OrdersFor(gateway), nil
}

func (s *site) do(event string) error {
	if strings.HasSuffix(event, "web") {
		time.Sleep(3 * time.Second)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log = append(s.log, event)
	return s.at(s, event)
}

func (s *site) cutOver(_ context.Context, c *Cutover) error {
	for i, step := range []string{"drain ", "stop ", "verify "} {
		err := s.do(step + c.Group)
		if err == nil {
			err = c.Reach(Drained+Stage(i), nil)
		}
		if err != nil {
			return err
		}
	}
	return s.do("fence " + c.Group)
}

func (s *site) machines(step string) string {
	var names []string
	for _, event := range slices.Sorted(slices.Values(s.log)) {
		if name, ok := strings.CutPrefix(event, step+" "); ok {
			names = append(names, name)
		}
	}
	return strings.Join(names, " ")
}

func TestOrderAndFailures(t *testing.T) {
	const all = "db web wiki"
	for _, c := range []struct {
		event, cut      string // the event fails, unless it cuts gateways off
		optional        bool
		stopped, fenced string
	}{
		{stopped: all, fenced: all},
		{event: "drain web", stopped: "db wiki", fenced: "db wiki"},
		{event: "drain db"},
		{event: "drain db", optional: true, stopped: "web wiki", fenced: "web wiki"},
		{event: "verify web", stopped: all, fenced: "db wiki"},
		{event: "verify db", stopped: all},
		{event: "stop web", cut: "gw2", stopped: all, fenced: "db wiki"},
		{event: "verify web", cut: "gw1 gw2", stopped: all},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &site{
				cut: map[string]bool{},
				record: Record{
					Attempt: "a",
					Began:   time.Now(),
					Members: []Member{
						{
							Group:    "db",
							Gateway:  "gw1",
							Step:     1,
							Optional: c.optional,
						}, {
							Group:   "web",
							Gateway: "gw2",
							Step:    2,
						}, {
							Group:   "wiki",
							Gateway: "gw1",
							Step:    2,
						}},
				},
			}

			s.at = func(s *site, event string) error {
				if event == c.event && c.cut == "" {
					return errors.New("failed")
				}
				for _, gateway := range strings.Fields(c.cut) {
					s.cut[gateway] = s.cut[gateway] || event == c.event
				}
				return nil
			}

			var gateways sync.WaitGroup
			for _, name := range []string{"gw1", "gw2"} {
				gateways.Go(func() {
					Participate(t.Context(), func(_ context.Context, in Report) (Orders, error) { return s.exchange(name, in) }, s.cutOver)
				})
			}

			gateways.Wait()
			if s.machines("stop") != c.stopped || s.machines("fence") != c.fenced || c.cut == "" && !s.record.Settled() {
				t.Errorf("%+v: %q, %+v", c, s.log, s.record)
			}

			for first, then := range map[string]string{
				"drain web":  "stop wiki",
				"stop web":   "stop db",
				"verify web": "fence wiki",
			} {
				if c.event == "" && slices.Index(s.log, first) > slices.Index(s.log, then) {
					t.Errorf("%s came before %s: %q", then, first, s.log)
				}
			}
		})
	}
}
