package failback

import (
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	errorGrace   = 10 * time.Second // a start that fails for less time is only retried
	silenceGrace = time.Minute      // after this time without a result, a home gateway may be lost
)

// retreating reports whether m goes back to the standby site after the switch.
func (m *Machine) retreating() bool { return !m.Retreat.IsZero() }

// startStalled reports whether the start of a machine at home has been failing for grace, or has
// had no result for silenceGrace.
func (r *Record) startStalled(now time.Time, grace time.Duration) bool {
	return slices.ContainsFunc(r.Machines, func(m *Machine) bool {
		since := now.Add(-silenceGrace)
		if m.Activity[AtHome].Error != "" {
			since = now.Add(-grace)
		}
		t := r.due(m, AtHome, since)
		return t != nil && t.name == Start && !m.has(Undefine) && !r.latest(HandOver, Start).After(since)
	})
}

// retreat sends the machines that have not started at home back to their domains at the standby
// site.
func (r *Record) retreat(now time.Time) {
	for _, m := range r.Machines {
		if !m.has(Start) && !m.has(Undefine) && !m.retreating() { // a record of release 0.4.0 may have Undefine before Start
			m.Retreat, m.Activity = now, nil
		}
	}
}

// unconfirmed returns the retreating machines whose home gateways have not confirmed that they are
// off.
func (r *Record) unconfirmed() []*Machine {
	return slices.DeleteFunc(slices.Clone(r.Machines), func(m *Machine) bool { return r.Canceled != "" || !m.retreating() || m.has(Retract) })
}

// retreatReason names the retreating machines. It is empty if there are none.
func (r *Record) retreatReason() string {
	var names []string
	for _, m := range r.Machines {
		if m.retreating() {
			names = append(names, m.Name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "an operator canceled it for the machines that had not started at home: " + strings.Join(names, ", ")
}

// retreatAction returns the command that lets a machine run again if it runs at neither site, or
// "".
func (r *Record) retreatAction(now time.Time) string {
	if waiting := r.unconfirmed(); len(waiting) > 0 && now.Sub(waiting[0].Retreat) > silenceGrace {
		return api.Step("gateway "+waiting[0].Home+" has not confirmed that machine "+waiting[0].Name+" is off; if you are sure that it is, run on "+r.Node,
			r.Command()+" --cancel --force")
	}
	if r.startStalled(now, errorGrace) {
		return api.Step("a machine has not started at home; remove the cause, or start it at the standby site again", r.Command()+" --cancel")
	}
	return ""
}
