package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/durable"
)

var errInjected = errors.New("injected")

// world is a System that records its calls and fails at failAt.
type world struct {
	calls  []string
	failAt string
	held   bool
	served bool
	fenced bool
}

func (w *world) call(name string) error {
	w.calls = append(w.calls, name)
	if w.failAt == name {
		return errInjected
	}
	return nil
}

func (w *world) Drain(context.Context, []Disk) error { return w.call("drain") }
func (w *world) Quiesce(context.Context) error       { return w.call("quiesce") }
func (w *world) Resume() error {
	w.held = false
	return w.call("resume")
}
func (w *world) Hold(context.Context) error {
	w.held = true
	return w.call("hold")
}
func (w *world) Commit(context.Context, []Disk) (string, error) { return "7", w.call("commit") }
func (w *world) Verify(_ context.Context, _ []Disk, point string) error {
	if point != "7" {
		return fmt.Errorf("verify of point %q", point)
	}
	return w.call("verify")
}
func (w *world) Fence(context.Context, string, string) error {
	err := w.call("fence")
	w.fenced = w.fenced || err == nil
	return err
}
func (w *world) Promote(context.Context, []Disk) error { return w.call("promote") }
func (w *world) Start(_ context.Context, m *Migration) error {
	if m.Point != "7" || m.Clone != nil && m.Clone.NBD["v"] != "uri" {
		return fmt.Errorf("start of %+v", m)
	}
	return w.call("start")
}
func (w *world) Serve(_ context.Context, c *Clone, point string) error {
	if !w.fenced || point != "7" {
		return fmt.Errorf("serve at point %q, fenced %v", point, w.fenced)
	}
	c.NBD = map[string]string{"v": "uri"}
	w.served = true
	return w.call("serve")
}
func (w *world) Unserve(*Clone) error {
	w.served = false
	return w.call("unserve")
}
func (w *world) Fill(context.Context, *Clone) error { return w.call("fill") }

// TestEveryStepFails makes each step fail once, as if the process died there, and retries.
func TestEveryStepFails(t *testing.T) {
	everyStepFails(t, steps, &Migration{})
	t.Run("handover", func(t *testing.T) { everyStepFails(t, handoverSteps, &Migration{Handover: true}) })
	t.Run("instant", func(t *testing.T) { everyStepFails(t, instantSteps, &Migration{Clone: &Clone{Name: "c", Node: "n"}}) })
}

func everyStepFails(t *testing.T, steps []Step, kind *Migration) {
	stepNames := func(from Step) []string { return names(steps[slices.Index(steps, from):]) }
	for _, s := range steps {
		t.Run(string(s), func(t *testing.T) {
			store, w := NewStore(durable.Files{}, t.TempDir()), &world{failAt: string(s)}
			m := &Migration{ID: "m", State: Following, Handover: kind.Handover}
			if kind.Clone != nil {
				c := *kind.Clone
				m.Clone = &c
			}

			if err := Cutover(t.Context(), w, store, m, func(Step) {}); !errors.Is(err, errInjected) {
				t.Fatalf("error is %v", err)
			}

			beyond := slices.Index(steps, s) >= slices.Index(steps, Fence)
			if resumed := slices.Contains(w.calls, "resume"); resumed != (!beyond && s != Drain) {
				t.Errorf("resumed %v at %s: %v", resumed, s, w.calls)
			}
			if (w.held || w.served) && !beyond {
				t.Error("writes are held, or the destination is served, still")
			}

			m, err := store.Load(func(text string) { t.Error(text) })
			if err != nil || !m.Active() || (m.State == Fenced) != beyond || m.Error == "" {
				t.Fatalf("kept: %+v, %v", m, err)
			}

			before := len(w.calls)
			w.failAt = ""
			if err := Cutover(t.Context(), w, store, m, func(Step) {}); err != nil {
				t.Fatal(err)
			}

			again := w.calls[before:]
			if beyond && (slices.Contains(again, "hold") || !slices.Equal(again, stepNames(s))) {
				t.Errorf("beyond the point of no return %v was repeated", again)
			}
			if !beyond && !slices.Equal(again, stepNames(Drain)) {
				t.Errorf("the second time did %v", again)
			}

			m, err = store.Load(func(text string) { t.Error(text) })
			if err != nil || m.State != Done || m.Point != "7" || !w.fenced || len(m.Steps) != len(steps) {
				t.Errorf("kept: %+v, %v", m, err)
			}
			if err := Cutover(t.Context(), w, store, m, func(Step) {}); err == nil {
				t.Error("a migration that is done was cut over")
			}
		})
	}
}

func names(steps []Step) []string {
	var out []string
	for _, s := range steps {
		out = append(out, string(s))
	}
	return out
}

// Filling the disk does not count as downtime, because the destination is already running.
func TestFillIsNoDowntime(t *testing.T) {
	began := time.Unix(1000, 0)
	c := &cutover{m: &Migration{Steps: []Record{{
		Step:    Hold,
		Began:   began,
		Seconds: 1,
	}, {
		Step:    Start,
		Began:   began.Add(time.Second),
		Seconds: 2,
	},
		{Step: Fill, Began: began.Add(3 * time.Second), Seconds: 500}}}}

	if got := c.downtime(); got != 3 {
		t.Errorf("downtime %v s, want 3", got)
	}
}
