package failback

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/stall"
)

// simulatedVM counts writes in place of storing them.
type simulatedVM struct {
	step                 int
	away, home           bool   // where it runs
	written, head, image uint64 // at the standby site, in the newest point, and in the images at home
	deaf                 bool   // it ignores the request to shut down
	unfit, broken        bool   // at home, its preflight or its start fails
	sealTime             time.Duration
	rechecks             int
	startedAt            time.Time

	named, saved, handedOver, undefined, adopted, dropped, recycled bool
}

// sites is a node p1, a gateway dr beside it, and two home gateways. Each effect checks the
// invariants.
type sites struct {
	t           *testing.T
	coordinator *Coordinator
	gateways    map[string]*Gateway
	atEffect    func(n int) (crash bool)

	mu       sync.Mutex
	document string
	vms      map[string]*simulatedVM
	permits  map[string]Permit
	effects  int
	kill     map[string]context.CancelFunc
	lost     map[string]bool
	manual   bool // no plan has defined the domains
}

var (
	shop       = api.FailbackRequest{FailbackScope: api.FailbackScope{Plan: "shop"}}
	node       = Caller{Name: "p1", Node: true}
	errCrashed = errors.New("crashed")
)

const bootTime = 3 * time.Second

func newSites(t *testing.T, atEffect func(s *sites, n int) bool) *sites {
	s := &sites{
		t:        t,
		gateways: map[string]*Gateway{},
		permits:  map[string]Permit{},
		kill:     map[string]context.CancelFunc{},
		lost:     map[string]bool{},
		vms:      map[string]*simulatedVM{"db": {step: 1, away: true}, "web": {step: 2, away: true}},
	}

	s.atEffect = func(n int) bool { return atEffect != nil && atEffect(s, n) }
	s.coordinator = &Coordinator{Store: host{s, "p1"}, Event: func(_, _, _ string) {}}
	var daemons sync.WaitGroup
	t.Cleanup(daemons.Wait)

	daemons.Go(func() { s.supervise(node, host{s, "p1"}.atNode) })
	for _, name := range []string{"dr", "gw1", "gw2"} {
		h := host{s, name}
		g := &Gateway{Permits: permitFiles{h}, Images: h, Guests: h}
		s.gateways[name] = g
		daemons.Go(func() { s.supervise(Caller{Name: name}, g.Execute) })
	}

	return s
}

// supervise runs a daemon, and starts it again after each crash.
func (s *sites) supervise(c Caller, execute Executor) {
	for s.t.Context().Err() == nil {
		ctx, kill := context.WithCancel(s.t.Context())
		s.locked(func() { s.kill[c.Name] = kill })

		NewAgent(func(ctx context.Context, in Report) (out State, err error) {
			s.locked(func() {
				if s.lost[c.Name] {
					err = errCrashed
				}
			})
			if err == nil {
				out, err = s.coordinator.Exchange(ctx, c, overTheWire(in))
			}
			return overTheWire(out), err
		}, execute).Run(ctx)

		kill()
	}
}

func overTheWire[T any](in T) (out T) {
	text, _ := json.Marshal(in)
	json.Unmarshal(text, &out)
	return out
}

func (s *sites) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *sites) expect(ok bool, format string, args ...any) {
	if s.t.Helper(); !ok {
		s.t.Errorf(format, args...)
	}
}

// retry is the operator, who repeats a command that met a crash.
func retry(command func() error) error {
	for {
		if err := command(); !errors.Is(err, errCrashed) {
			return err
		}
	}
}

func (s *sites) begin(id string, in api.FailbackRequest) {
	err := retry(func() error {
		return s.coordinator.Begin(s.t.Context(), in, func() (*Record, error) {
			return &Record{
				ID:   id,
				Node: "p1",
				Machines: []*Machine{
					{
						Facts: Facts{Name: "db", Group: "db", Home: "gw1", Place: Place{Clone: "c"}},
						Step:  1,
						Delay: bootTime.Seconds(),
					},
					{Facts: Facts{Name: "web", Group: "web", Home: "gw2"}, Step: 2}},
			}, nil
		})
	})
	s.expect(err == nil, "beginning: %v", err)
}

func (s *sites) state(c Caller) State {
	all, _ := decode(s.coordinator.Store.Cached())
	return all.state(c, nil)
}

func (s *sites) authorize(gateways ...string) {
	for _, name := range gateways {
		for _, o := range s.state(Caller{Name: name}).Orders {
			retry(func() error { return s.gateways[name].Permit(o, Domain{}) })
		}
	}
}

func (s *sites) run() api.FailbackRun { return s.state(node).Runs[0] }

// awaitEnd checks that all machines end up at the same site, with all their writes.
func (s *sites) awaitEnd() api.FailbackRun {
	s.t.Helper()
	for began := time.Now(); s.run().Ended.IsZero(); time.Sleep(time.Second) {
		if time.Since(began) > 2*patience {
			s.t.Fatalf("the failback is stuck: %+v", s.run())
		}
	}

	run := s.run()
	s.locked(func() {
		for name, v := range s.vms {
			home := v.home && v.adopted && v.dropped && v.recycled
			s.expect((run.Stage == api.StageDone || v.step == 1 && s.vms["web"].broken) && home || run.Stage == api.StageCanceled && v.away && !v.handedOver, "%s, and %s is %+v", run.Stage, name, *v)
		}
	})

	return run
}

// host is the storage and the hypervisor of one daemon.
type host struct {
	*sites
	name string
}

// effect makes a change, before or after which the daemon may crash.
func (h host) effect(group string, change func(v *simulatedVM)) error {
	h.mu.Lock()
	defer h.mu.Unlock()

	for _, before := range []bool{true, false} {
		if h.effects++; h.atEffect(h.effects) {
			if kill := h.kill[h.name]; kill != nil {
				kill()
			}
			return errCrashed
		}

		if before {
			change(h.vms[group])
		}

		for name, v := range h.vms {
			h.expect(!v.away || !v.home, "%s runs twice", name)
			if v.away {
				v.written++
			}
		}
	}

	return nil
}

func (h host) Cached() (document string) {
	h.locked(func() { document = h.document })
	return document
}

func (h host) Load(context.Context) (string, error) { return h.Cached(), nil }

func (h host) Swap(_ context.Context, before, after string) error {
	var refusal error
	if err := h.effect("", func(*simulatedVM) {
		if h.document != before {
			refusal = ErrChanged
		} else {
			h.document = after
		}
	}); err != nil {
		return err
	}
	return refusal
}

func (h host) atNode(_ context.Context, o Order, _ func(api.Progress)) (Result, error) {
	return Result{Protector: "dr", Base: "base"}, h.effect(o.Group, func(v *simulatedVM) {
		switch o.Task {
		case Prepare:
			v.named = true
		case HandOver:
			for name, other := range h.vms {
				h.expect(other.unfit && other.away || !other.away && other.image == other.written, "switched while %s is %+v", name, *other)
			}
			v.handedOver = true
		case TakeBack:
			v.handedOver = false
		case Recycle:
			h.expect(v.undefined, "the disks of %s were recycled under its domain", o.Name)
			v.recycled = true
		}
	})
}

type permitFiles struct{ host }

func (f permitFiles) Load(group string) (p Permit, _ error) {
	f.locked(func() { p = f.permits[f.name+group] })
	return p, nil
}

func (f permitFiles) Store(p Permit) error {
	return f.effect("", func(*simulatedVM) { f.permits[f.name+p.Group] = overTheWire(p) })
}

func (h host) Save(_ context.Context, p Permit, snapshot string, _ func(api.Progress)) (unsent api.UnsentWrites, _ error) {
	err := h.effect(p.Group, func(v *simulatedVM) {
		h.expect(v.named && !v.home, "%s was saved as %+v", p.Group, *v)
		if unsent = p.Unsent; v.image == 0 {
			v.saved, unsent = true, api.UnsentWrites{Bytes: 1, Files: []string{p.Failback}, Snapshot: snapshot}
		}
	})
	return unsent, err
}

func (h host) Sync(_ context.Context, p Permit, point api.Point, _ func(api.Progress)) error {
	return h.effect(p.Group, func(v *simulatedVM) {
		h.expect(v.saved && !v.home, "%s was overwritten as %+v", p.Group, *v)
		if v.image = point.End; point.Digest == "" {
			v.image = v.head
		}
	})
}

func (h host) Recheck(_ context.Context, p Permit, _ func(api.Progress)) error {
	h.locked(func() { h.vms[p.Group].rechecks++ })
	return nil
}

func (h host) failIf(cause *bool) (err error) {
	h.locked(func() {
		if *cause {
			err = errors.New("an ISO file is missing")
		}
	})
	return err
}

func (h host) Preflight(_ context.Context, p Permit) error { return h.failIf(&h.vms[p.Group].unfit) }

func (h host) Retract(_ context.Context, p Permit) (running bool, _ error) {
	err := h.effect(p.Group, func(v *simulatedVM) { running = v.home })
	return running, err
}

func (h host) Release(_ context.Context, p Permit, run bool) error {
	if err := h.failIf(&h.vms[p.Group].broken); err != nil {
		return err
	}
	return h.effect(p.Group, func(v *simulatedVM) {
		h.expect(v.handedOver && v.image == v.written, "%s was started as %+v", p.Group, *v)
		db := h.vms["db"]
		h.expect(v == db || db.home && time.Since(db.startedAt) >= bootTime, "web was started before db had booted")
		if !v.home {
			v.home, v.startedAt = run, time.Now()
		}
	})
}

func (h host) Adopt(_ context.Context, p Permit, _ func(api.Progress)) error {
	return h.effect(p.Group, func(v *simulatedVM) { v.adopted = true })
}

func (h host) Unpin(Permit) {}

func (h host) Find(context.Context, Order) (_ Domain, planned bool, _ error) {
	h.locked(func() { planned = h.name == "dr" && !h.manual })
	return Domain{}, planned, nil
}

func (h host) Compare(ctx context.Context, p Permit, _ func(api.Progress)) error {
	_, err := h.Round(ctx, p)
	return err
}

func (h host) Round(_ context.Context, p Permit) (point api.Point, _ error) {
	err := h.effect(p.Group, func(v *simulatedVM) {
		v.head, point = v.written, api.Point{End: v.written, Digest: fmt.Sprint(v.written)}
	})
	return point, err
}

func (h host) Power(_ context.Context, p Permit) (power Power, _ error) {
	h.locked(func() { power.Running = h.vms[p.Group].away })
	return power, nil
}

func (h host) Stop(ctx context.Context, p Permit, _ func(api.Progress)) error {
	deaf := false
	err := h.effect(p.Group, func(v *simulatedVM) {
		h.expect(v.step == 2 || h.vms["web"].unfit || !h.vms["web"].away || h.permits["drweb"].Phase == ended, "db was shut down before web")
		h.expect(v.rechecks > 0, "%s was shut down before its images were checked again", p.Group)
		v.away, deaf = v.deaf, v.deaf
	})
	if deaf {
		<-ctx.Done()
		return ctx.Err()
	}
	return err
}

func (h host) Seal(ctx context.Context, p Permit) (api.Point, error) {
	var left time.Duration
	h.locked(func() { left = h.vms[p.Group].sealTime })
	for ; left > 0; left -= time.Minute {
		time.Sleep(time.Minute)
		stall.Progress(ctx)
	}
	return h.Round(ctx, p)
}

func (h host) Resume(_ context.Context, p Permit) error {
	return h.effect(p.Group, func(v *simulatedVM) {
		h.expect(!v.undefined && !v.handedOver, "%s was resumed as %+v", p.Group, *v)
		v.away = p.Power.Running
	})
}

func (h host) Undefine(_ context.Context, p Permit) error {
	return h.effect(p.Group, func(v *simulatedVM) {
		h.expect(v.handedOver && v.home, "%s was undefined before its start at home", p.Group)
		v.undefined = true
	})
}

func (h host) Drop(_ context.Context, p Permit) error {
	return h.effect(p.Group, func(v *simulatedVM) {
		h.expect(v.adopted, "the copy of %s was deleted too early", p.Group)
		v.dropped = true
	})
}
