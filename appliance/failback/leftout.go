package failback

import (
	"slices"
	"time"
)

// leaveOutAfter is how long a machine's task must keep failing before the other machines return
// without it.
const leaveOutAfter = 2 * time.Minute

// leftOutTasks replaces forward for a machine that was left out. It was never shut down.
var leftOutTasks = []task{
	{Resume, AtStandby, "ending the authorization", always},
	{Tidy, AtNode, "cleaning up", always},
	{Withdraw, AtHome, "ending the authorization", always},
}

// everyMachine includes the machines that were left out.
func (r *Record) everyMachine() []*Machine { return slices.Concat(r.Machines, r.Left) }

// failure describes the error of a current task of m, or returns "".
func (r *Record) failure(m *Machine) string {
	for _, role := range roles {
		if text := m.Activity[role].Error; text != "" {
			return r.daemon(m, role).String() + ": " + text
		}
	}
	return ""
}

// markBlocked notes which machines cannot proceed: those whose tasks keep failing, and those that
// start after such a machine, unless it is optional. Their tasks are still retried, so they can
// catch up until the downtime begins.
func (r *Record) markBlocked(now time.Time) {
	for _, m := range r.Machines {
		switch m.Blocked = ""; {
		case r.failure(m) == "", r.Hold && m.Activity[AtHome].Waits: // hosts have time until the hold ends
			m.Failing = time.Time{}
		case m.Failing.IsZero():
			m.Failing = now
		case now.Sub(m.Failing) > leaveOutAfter:
			m.Blocked = r.failure(m)
		}
	}

	for _, m := range r.Machines {
		i := slices.IndexFunc(r.Machines, func(o *Machine) bool { return o.Blocked != "" && !o.Optional && o.Step < m.Step })
		if i >= 0 && m.Blocked == "" {
			m.Blocked = "it starts after " + r.Machines[i].Name + ", which cannot return"
		}
	}
}

// leaveOutBlocked removes the blocked machines from the failback.
func (r *Record) leaveOutBlocked() {
	r.Machines = slices.DeleteFunc(r.Machines, func(m *Machine) bool {
		if m.Blocked != "" {
			r.Left, m.Activity = append(r.Left, m), nil
		}
		return m.Blocked != ""
	})
}

func (r *Record) isLeftOut(m *Machine) bool { return slices.Contains(r.Left, m) }

// unblockedHave is like all for the machines that are not blocked, or for every machine if all are
// blocked.
func (r *Record) unblockedHave(tasks ...Task) bool {
	unblocked := Record{Machines: slices.DeleteFunc(slices.Clone(r.Machines), func(m *Machine) bool { return m.Blocked != "" })}
	if len(unblocked.Machines) == 0 {
		return r.all(tasks...)
	}
	return unblocked.all(tasks...)
}
