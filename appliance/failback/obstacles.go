package failback

import (
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Observer knows the obstacles that no task can report, because its daemon is down or because it
// only waits. They are shown, but never stored, and change no decision. Its methods are called
// concurrently and often, and make no calls.
type Observer interface {
	// Absence completes a sentence about a daemon that is known to be down, such as "is
	// unreachable". Otherwise it returns "".
	Absence(daemon Caller) string
	// Holder returns the gateway that has a group, or "".
	Holder(group string) string
	// Refusal returns why the cluster stores no further recovery points of a group, as an
	// api.Obstacle, or "".
	Refusal(group string) string
}

// waitError marks the error of a task that only waits for hosts.
type waitError struct{ error }

func (e waitError) Unwrap() error { return e.error }

// WaitForHosts marks err as the normal wait for hosts to detach. The task is repeated, and is not
// reported as failed.
func WaitForHosts(err error) error { return waitError{err} }

// observe returns the api.Obstacle of a machine that its tasks do not report, or "". o may be nil.
func (r *Record) observe(m *Machine, now time.Time, o Observer) string {
	if o == nil || !r.Ended.IsZero() {
		return ""
	}

	// Until its last point, a machine needs its gateway at the standby site even while no task is
	// due there.
	needsPoints := r.Canceled == "" && !m.has(Seal)
	for _, role := range []Role{AtStandby, AtHome, AtNode} {
		daemon := r.daemon(m, role)
		if daemon.Name == "" {
			daemon.Name = o.Holder(m.Group)
		}
		needed := r.awaits(m, role, now) || (role == AtStandby && needsPoints)
		if !needed || daemon.Name == "" {
			continue
		}
		if absence := o.Absence(daemon); absence != "" {
			return api.Obstacle(daemon.String()+" "+absence, api.Steps("start it or repair its link, and the failback continues", r.withoutDaemon(m, role)))
		}
	}

	if adopting := m.has(Start) && !m.has(Adopt); needsPoints || (adopting && r.Canceled == "") {
		return o.Refusal(m.Group)
	}
	return ""
}

// awaits reports whether the failback cannot end without a task that is due for a role. A host that
// has yet to return and authorize the failback is no obstacle, because the stage waiting names it.
func (r *Record) awaits(m *Machine, role Role, now time.Time) bool {
	switch t := r.due(m, role, now); {
	case t == nil, t.name == Authorize, t.name == Withdraw:
		return false
	case t.name == Resume:
		return r.needsResume(m)
	}
	return true
}

// withoutDaemon returns the advice for a daemon that is lost for good.
func (r *Record) withoutDaemon(m *Machine, role Role) string {
	atNode := ", run on " + r.Node
	started := m.has(Start) || m.retreating()
	switch {
	case role == AtStandby && m.Served && r.Switched.IsZero():
		command := api.FailbackScope{Machine: m.names().Title()}.Command()
		if r.names().OfGateway() {
			command = r.Command()
		}
		return api.Step("to bring the volumes home without its unsent writes if it is lost, run on "+m.Home,
			command+" --lost")
	case role == AtHome && !started:
		return api.Step("to stay at the standby site if it is lost"+atNode, r.Command()+" --cancel")
	case role == AtNode:
		atNode = ", run on another node"
	}

	return api.Step("to give the failback up if it is lost, which leaves everything where it is"+atNode, r.Command()+" --cancel --force")
}
