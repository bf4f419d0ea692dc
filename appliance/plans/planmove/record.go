package planmove

import (
	"fmt"
	"slices"
	"time"
)

// Stage is how far the cutover of a machine has come. Its values are stored.
type Stage int

// The stages, in their order.
const (
	Requested Stage = iota
	Accepted        // the gateway is checking the machine and sending its backlog
	Drained
	Stopped
	Verified
	Ended // the cutover is complete, or was given up
)

// patience is how long the node and a gateway wait for each other.
const patience = time.Minute

// Record is one attempt to cut machines over. It is specified in docs/dev/formats/recovery.md.
type Record struct {
	Attempt  string    `json:"attempt"`
	Began    time.Time `json:"began"`
	Switched time.Time `json:"switched,omitzero"`
	Members  []Member  `json:"members"`
}

// Member is a machine in a Record.
type Member struct {
	Group    string `json:"group"` // UUID
	Name     string `json:"name"`
	Gateway  string `json:"gateway"`
	Step     int    `json:"step"`
	Optional bool   `json:"optional,omitempty"`
	Stage    Stage  `json:"stage"`
	Error    string `json:"error,omitempty"`
}

// Report is the state of a gateway's cutovers.
type Report struct {
	Attempt string            `json:"attempt"`
	Groups  map[string]Update `json:"groups"` // by UUID
}

// Update is the state of one cutover.
type Update struct {
	Stage Stage    `json:"stage"`
	Disks []string `json:"disks,omitempty"` // IDs of the standby disks that it detaches
	Error string   `json:"error,omitempty"`

	LeftStopped bool `json:"left_stopped,omitempty"` // the rollback has failed
}

// Orders are the cutovers for which a move waits at one gateway. It rolls all others back.
type Orders struct {
	Attempt string           `json:"attempt"`
	Groups  map[string]Order `json:"groups"` // by UUID
}

// Order says how far a cutover may go.
type Order struct {
	Recorded Stage `json:"recorded"`
	Until    Stage `json:"until"`           // Requested: roll back
	Serve    bool  `json:"serve,omitempty"` // another gateway serves the volumes after the cutover
}

// Fail records why the machine cannot move, unless it has a reason already.
func (m *Member) Fail(reason string) {
	if m.Error == "" {
		m.Error = fmt.Sprintf("%.600s", reason)
	}
}

func (m Member) settled() bool { return m.Stage == Ended || m.Stage == Requested && m.Error != "" }

// News returns the update of m in a gateway's report, if m belongs to that gateway and has made
// progress.
func (r *Record) News(m Member, gateway string, in Report) (Update, bool) {
	u := in.Groups[m.Group]
	return u, in.Attempt == r.Attempt && m.Gateway == gateway && u.Stage > m.Stage && u.Stage <= Ended
}

// Advance gives up on gateways that do not answer, and makes the decisions that concern all
// machines. lost reports whether the gateway of a group is known to be unreachable.
func (r *Record) Advance(now time.Time, lost func(group string) bool) {
	for i := range r.Members {
		switch m := &r.Members[i]; {
		case m.settled():
		case lost(m.Group), r.Overdue(now):
			m.Stage = Ended
			m.Fail("gateway " + m.Gateway + " is unreachable")
		case m.Stage == Requested && now.Sub(r.Began) > patience:
			m.Fail("gateway " + m.Gateway + " has not answered; it must be running")
		}
	}

	if !r.Switched.IsZero() {
		return
	}

	for i := range r.Members {
		m := &r.Members[i]
		if j := slices.IndexFunc(r.Members, func(o Member) bool { return o.Error != "" && !o.Optional && o.Step < m.Step }); j >= 0 {
			m.Fail("it starts after " + r.Members[j].Name + ", which cannot move")
		}
	}

	if len(r.Moving()) > 0 && !r.waitsFor(func(m Member) bool { return m.Stage < Verified }) {
		r.Switched = now
	}
}

// Overdue reports whether the gateways have had enough time after the switch.
func (r *Record) Overdue(now time.Time) bool {
	return !r.Switched.IsZero() && now.Sub(r.Switched) > patience
}

// Moving returns the set of the groups that have not failed.
func (r *Record) Moving() map[string]bool {
	groups := map[string]bool{}
	for _, m := range r.Members {
		if m.Error == "" {
			groups[m.Group] = true
		}
	}
	return groups
}

// Settled reports whether no cutover is in progress.
func (r *Record) Settled() bool {
	return !slices.ContainsFunc(r.Members, func(m Member) bool { return !m.settled() })
}

func (r *Record) waitsFor(behind func(Member) bool) bool {
	return slices.ContainsFunc(r.Members, func(m Member) bool { return m.Error == "" && behind(m) })
}

// OrdersFor returns the orders of a gateway. The caller adds Order.Serve, which the plan decides.
func (r *Record) OrdersFor(gateway string) Orders {
	out := Orders{Attempt: r.Attempt, Groups: map[string]Order{}}
	for _, m := range r.Members {
		until := Verified
		switch {
		case m.Gateway != gateway || m.settled():
			continue
		case m.Error != "":
			until = Requested
		case !r.Switched.IsZero():
			until = Ended
		case r.waitsFor(func(o Member) bool { return o.Stage < Drained || o.Step > m.Step && o.Stage < Stopped }):
			until = Drained
		}

		out.Groups[m.Group] = Order{Recorded: m.Stage, Until: until}
	}

	return out
}

// Text describes the work for which the move is waiting.
func (r *Record) Text() string {
	for stage, text := range []string{
		Requested: "waiting for the gateway of ",
		Accepted:  "comparing and copying the running machine ",
		Drained:   "stopping ",
		Stopped:   "verifying ",
		Verified:  "fencing ",
	} {
		for _, m := range slices.Backward(r.Members) {
			if m.Stage == Stage(stage) && m.Error == "" {
				return text + m.Name
			}
		}
	}

	return "ending the cutovers"
}
