package failback

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// ErrChanged means that another node or call has changed the document.
var ErrChanged = errors.New("the record of the failbacks has changed")

// Store holds the document that lists all records. Its methods are called concurrently.
type Store interface {
	// Cached returns the document without a call. It may be outdated. An absent document is "".
	Cached() string
	// Load returns the current document.
	Load(ctx context.Context) (string, error)
	// Swap durably replaces the document, or returns ErrChanged.
	Swap(ctx context.Context, before, after string) error
}

// Report is what a daemon sends to the Coordinator.
type Report struct {
	Updates []Update `json:"updates,omitempty"`
	Cancel  string   `json:"cancel,omitempty"` // the ID of a failback
	Seen    string   `json:"seen,omitempty"`   // the version of the daemon's latest State

	Volumes bool `json:"volumes,omitempty"` // always set; a node of release 0.9.0 refuses the report otherwise

	Lost []string `json:"lost,omitempty"` // with Cancel, the groups that the gateway takes back without the gateway that served them
}

// Update is the result or the progress of a task.
type Update struct {
	Failback string  `json:"failback"`
	Group    string  `json:"group"`
	Task     Task    `json:"task"`
	Result   *Result `json:"result,omitempty"` // set if the task is finished
	Activity
}

// State is the part of the failbacks that concerns one daemon. It has only its version if that
// equals Report.Seen.
type State struct {
	Version string            `json:"version"`
	Runs    []api.FailbackRun `json:"runs,omitempty"`
	Orders  []Order           `json:"orders,omitempty"`
}

// Order is a machine in whose failback a daemon has a role.
type Order struct {
	Failback string `json:"failback"`
	Plan     string `json:"plan,omitempty"`
	Role     Role   `json:"role"`
	Task     Task   `json:"task,omitempty"` // empty while none is due
	Canceled bool   `json:"canceled,omitempty"`
	Hold     bool   `json:"hold,omitempty"`
	Facts
}

// Coordinator changes the records. Every node has one, and it has no state of its own.
type Coordinator struct {
	Store    Store
	Observer Observer // may be nil
	// Event reports that a failback has reached a stage.
	Event func(level, kind, text string)
}

// endedMax is the number of machines whose ended failbacks are kept.
const endedMax = 100

// records lists the failbacks, the newest first.
type records []*Record

func decode(document string) (all records, _ error) {
	if err := json.Unmarshal([]byte(cmp.Or(document, "null")), &all); err != nil {
		return nil, fmt.Errorf("the record of the failbacks: %w", err)
	}
	if slices.ContainsFunc(all, func(r *Record) bool { return r == nil || slices.Contains(r.everyMachine(), nil) }) {
		return nil, errors.New("the record of the failbacks has an empty entry")
	}
	return all, nil
}

func (all records) find(matches func(*Record) bool) *Record {
	if i := slices.IndexFunc(all, matches); i >= 0 {
		return all[i]
	}
	return nil
}

// update applies change, which may be called several times, and then advances all records.
func (c *Coordinator) update(ctx context.Context, change func(all *records, now time.Time) error) (records, error) {
	for {
		before, err := c.Store.Load(ctx)
		if err != nil {
			return nil, err
		}

		all, err := decode(before)
		if err != nil {
			return nil, err
		}

		stages, now := map[string]string{}, time.Now().UTC()
		for _, r := range all {
			stages[r.ID] = r.stage()
		}

		if err := change(&all, now); err != nil || len(all) == 0 {
			return nil, err
		}

		for _, r := range all {
			r.advance(now)
		}

		after, err := json.Marshal(all)
		if err != nil || string(after) == before {
			return all, err
		}

		if err := c.Store.Swap(ctx, before, string(after)); errors.Is(err, ErrChanged) {
			continue
		} else if err != nil {
			return nil, err
		}

		for _, r := range all {
			if r.stage() != stages[r.ID] {
				c.announce(r)
			}
		}

		return all, nil
	}
}

func (c *Coordinator) announce(r *Record) {
	level := "info"
	if r.reason() != "" {
		level = "warning"
	}
	c.Event(level, "failback."+r.stage(), strings.TrimSuffix(fmt.Sprintf("the failback of %s is %s: %s", r.Title(), r.stage(), r.reason()), ": "))
}

// Begin records a new failback, for which it calls create. If the scope already has an unfinished
// one, it changes its hold, and adds the machines that it lacks.
func (c *Coordinator) Begin(ctx context.Context, in api.FailbackRequest, create func() (*Record, error)) error {
	_, err := c.update(ctx, func(all *records, now time.Time) error {
		if r := all.find(func(r *Record) bool { return r.FailbackScope == in.FailbackScope && r.Ended.IsZero() }); r != nil {
			if err := r.repeat(in); err != nil {
				return err
			}
			return all.extend(r, in, create)
		}

		r, err := create()
		if err != nil {
			return err
		}

		for _, m := range r.Machines {
			if err := all.checkIdle(m.Group); err != nil {
				return err
			}
		}

		r.FailbackScope, r.Hold, r.Partial, r.Started = in.FailbackScope, in.Hold, !in.All(), now
		ended := 0
		*all = append(records{r}, slices.DeleteFunc(*all, func(old *Record) bool {
			if old.Ended.IsZero() {
				return false
			}
			ended += len(old.Machines)
			return ended > endedMax || old.FailbackScope == r.FailbackScope || slices.ContainsFunc(old.everyMachine(), func(m *Machine) bool { return r.machine(m.Group) != nil })
		})...)

		return nil
	})
	return err
}

// repeat applies a further request to a failback that has begun.
func (r *Record) repeat(in api.FailbackRequest) error {
	refuse := func(why, advice, flag string) error {
		return api.Advise(fmt.Errorf("%w: the failback of %s %s", api.ErrConflict, r.Title(), why), "%s", api.Step(advice, r.Command()+flag))
	}

	begun := "has already begun to shut the machines down"
	if r.names().OnlyVolumes() {
		begun = "has already begun to hand the volumes over"
	}

	switch {
	case !r.hasHomes(in.To):
		return refuse("has already begun with other hosts", "to choose the hosts again, first run", " --cancel")
	case r.reason() != "":
		return refuse("is still being canceled", "to see its progress", " --status")
	case in.Hold && !r.Stopping.IsZero():
		return refuse(begun, "to keep them at the standby site", " --cancel")
	}

	r.Hold = in.Hold
	return nil
}

// extend adds the machines of a further request to r. A request without a selection adds none to a
// partial failback, because it is also the command that ends a hold.
func (all records) extend(r *Record, in api.FailbackRequest, create func() (*Record, error)) error {
	if in.All() && (r.Partial || !r.Stopping.IsZero()) {
		return nil
	}

	wanted, err := create()
	if err != nil && (in.All() || !r.Switched.IsZero() && errors.Is(err, api.ErrConflict)) {
		return nil // the request only continues r
	} else if err != nil {
		return err
	}

	for _, m := range wanted.Machines {
		if old := r.machine(m.Group); old != nil && !r.isLeftOut(old) || in.All() && all.checkIdle(m.Group) != nil {
			continue
		}

		if !r.Stopping.IsZero() {
			return api.Advise(fmt.Errorf("%w: the failback of %s has begun to shut its machines down, so %s cannot join it", api.ErrConflict, r.Title(), m.Name),
				"repeat the command when it has ended")
		}

		if err := all.checkIdle(m.Group); err != nil {
			return err
		}
		if i := slices.IndexFunc(r.Machines, func(o *Machine) bool { return o.Replaces == m.Home }); i >= 0 {
			m.Home, m.Replaces = r.Machines[i].Home, m.Home
		}

		r.Machines = append(r.Machines, m)
	}

	slices.SortStableFunc(r.Machines, func(a, b *Machine) int { return cmp.Compare(a.Step, b.Step) })
	return nil
}

// hasHomes reports whether the values of FailbackRequest.To name only the homes that the machines
// have.
func (r *Record) hasHomes(to []string) bool {
	homes := map[string]string{}
	for _, text := range to {
		i := strings.Index(text, "=")
		old, home := text[:max(i, 0)], text[i+1:]
		if !slices.ContainsFunc(r.Machines, func(m *Machine) bool { return m.Home == home }) {
			return false
		}
		homes[old] = home
	}
	return !slices.ContainsFunc(r.Machines, func(m *Machine) bool { return m.Home != cmp.Or(homes[cmp.Or(m.Replaces, m.Home)], homes[""], m.Home) })
}

func (all records) checkIdle(group string) error {
	r := all.find(func(r *Record) bool { return r.Ended.IsZero() && r.machine(group) != nil })
	if r == nil {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: %s is part of the failback of %s", api.ErrConflict, r.machine(group).Subject(), r.Title()),
		"%s", HowToEnd(r.Command(), r.stage()))
}

// Runs returns the failbacks that this node knows of. It needs no leader.
func (c *Coordinator) Runs() []api.FailbackRun {
	all, _ := decode(c.Store.Cached()) // a record that cannot be read gives no orders, and must not prevent a failover
	return all.state(Caller{Node: true}, nil).Runs
}

// Servers returns the gateways at the standby site from which a failback returns its groups, as far
// as they are known yet.
func (c *Coordinator) Servers(id string) (gateways []string) {
	all, _ := decode(c.Store.Cached()) // as in Runs
	if r := all.find(func(r *Record) bool { return r.ID == id }); r != nil {
		for _, m := range r.everyMachine() {
			gateways = append(gateways, m.Protector)
		}
	}
	return gateways
}

// Abandon ends a failback at any stage, and leaves its machines as they are. If a retreat is
// waiting for home gateways, Abandon gives up only that wait.
func (c *Coordinator) Abandon(ctx context.Context, id string) error {
	_, err := c.update(ctx, func(all *records, now time.Time) error {
		switch r := all.find(func(r *Record) bool { return r.ID == id && r.Ended.IsZero() }); {
		case r == nil:
		case len(r.unconfirmed()) > 0:
			for _, m := range r.unconfirmed() {
				m.finish(Retract, AtHome, now)
			}
		default:
			r.cancel("an operator gave it up at the stage " + r.stage() + ", and its machines were left as they were")
			r.Ended = now
		}
		return nil
	})
	return err
}

// Exchange records a daemon's report, and returns its state. A gateway can affect and see only the
// failbacks of its own machines.
func (c *Coordinator) Exchange(ctx context.Context, caller Caller, in Report) (State, error) {
	if in.Seen != "" && len(in.Updates) == 0 && in.Cancel == "" { // the polls of an idle daemon need no leader
		all, err := decode(c.Store.Cached())
		if s := all.state(caller, c.Observer); err == nil && s.Version == in.Seen && len(s.Orders) == 0 {
			return State{Version: s.Version}, nil
		}
	}

	all, err := c.update(ctx, func(all *records, now time.Time) error {
		for _, r := range *all {
			var err error
			switch {
			case r.ID != in.Cancel || len(r.describe(caller, now, nil).Machines) == 0:
			case len(in.Lost) > 0:
				err = r.declareLost(caller, in.Lost)
			default:
				err = r.requestCancel(caller, now)
			}

			if err != nil {
				return err
			}

			for _, u := range in.Updates {
				if u.Failback == r.ID {
					r.apply(caller, u, now)
				}
			}
		}

		return nil
	})

	s := all.state(caller, c.Observer)
	if s.Version == in.Seen {
		s = State{Version: s.Version}
	}
	return s, err
}

func (all records) state(caller Caller, observer Observer) (s State) {
	now := time.Now()
	for _, r := range all {
		if run := r.describe(caller, now, observer); len(run.Machines) > 0 {
			s.Runs = append(s.Runs, run)
		}

		for _, m := range r.everyMachine() {
			role, involved := r.roleOf(caller, m)
			o := Order{
				Failback: r.ID,
				Plan:     r.Plan,
				Role:     role,
				Canceled: r.Canceled != "" || m.retreating() || r.isLeftOut(m),
				Hold:     r.Hold,
				Facts:    m.Facts,
			}

			if t := r.due(m, role, now); t != nil {
				o.Task = t.name
			}
			if !caller.Node {
				o.Place = Place{}
			}
			if involved && (r.Ended.IsZero() || o.Task != "") {
				s.Orders = append(s.Orders, o)
			}
		}
	}

	s.Version = Digest(s)
	return s
}

// Digest returns a short hash of the JSON form of v.
func Digest[T any](v T) string {
	text, _ := json.Marshal(v) // the callers' types have no value that fails
	return fmt.Sprintf("%.16x", sha256.Sum256(text))
}
