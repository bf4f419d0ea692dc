package failback

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
)

// Subject returns "machine NAME" for a message, or "group GATEWAY/GROUP" for attached volumes.
func (f Facts) Subject() string {
	if f.Served {
		return "group " + f.Home + "/" + f.GroupName
	}
	return "machine " + f.Name
}

// names returns as much of the failback as its title and its command need.
func (r *Record) names() api.FailbackRun {
	run := api.FailbackRun{FailbackScope: r.FailbackScope}
	for _, m := range r.everyMachine() {
		run.Machines = append(run.Machines, m.names())
	}
	return run
}

func (f Facts) names() api.FailbackMachine {
	return api.FailbackMachine{Name: f.Name, Home: f.Home, Served: f.Served, Aliases: f.Aliases}
}

// Title returns the result of api.FailbackRun.Title.
func (r *Record) Title() string { return r.names().Title() }

// Command returns the result of api.FailbackRun.Command.
func (r *Record) Command() string { return r.names().Command() }

// reason says why the failback was canceled for some or all machines.
func (r *Record) reason() string { return cmp.Or(r.Canceled, r.retreatReason()) }

func (r *Record) stage() string {
	switch {
	case r.reason() != "" && r.Ended.IsZero():
		return api.StageCanceling
	case r.reason() != "":
		return api.StageCanceled
	case !r.Ended.IsZero():
		return api.StageDone
	case r.all(Start):
		return api.StageCleaning
	case !r.Switched.IsZero():
		return api.StageStarting
	case !r.Stopping.IsZero():
		return api.StageStopping
	case !r.unblockedHave(Prepare) || len(r.unauthorized()) > 0:
		return api.StageWaiting
	case r.Hold && r.unblockedHave(Compare, Copy):
		return api.StageHeld
	}

	return api.StageCopying
}

// HowToEnd returns the advice for an operator whom an unfinished failback is holding up.
// command is that of the failback.
func HowToEnd(command, stage string) string {
	if stage == api.StageStarting {
		return api.Step("wait for its end; if a machine cannot start at home, start it at the standby site again", command+" --cancel")
	}
	if stage == api.StageCanceling || stage == api.StageCleaning {
		return api.Step("wait for its end; to give it up, and only if one of its hosts is lost, run on a provider node", command+" --cancel --force")
	}
	return api.Step("wait for its end, or cancel it", command+" --cancel")
}

// unauthorized returns the gateways at which an administrator has yet to run the command.
func (r *Record) unauthorized() (gateways []string) {
	for _, m := range r.Machines {
		if !m.has(Authorize) && r.Canceled == "" && m.Activity[AtHome].Error == "" || m.Activity[AtHome].Unauthorized {
			gateways = append(gateways, m.Home)
		}
		if m.Activity[AtStandby].Unauthorized {
			gateways = append(gateways, m.Protector)
		}
	}
	slices.Sort(gateways)
	return slices.Compact(gateways)
}

func (r *Record) downtimeText() string {
	if slices.ContainsFunc(r.Machines, func(m *Machine) bool { return !m.Served }) {
		return "to shut the machines down and start them at home"
	}
	return "to move the volumes home as soon as their hosts have detached"
}

// describe returns the failback with the machines that the caller may see. o may be nil.
func (r *Record) describe(caller Caller, now time.Time, o Observer) api.FailbackRun {
	out := api.FailbackRun{
		ID:            r.ID,
		FailbackScope: r.FailbackScope,
		Node:          r.Node,
		Stage:         r.stage(),
		Reason:        r.reason(),
		Started:       r.Started,
		Ended:         r.Ended,
	}

	if gateways := r.unauthorized(); len(gateways) > 0 && r.Ended.IsZero() {
		out.WaitsFor = gateways
		out.Action = api.Step("to authorize the failback, run on "+english.WordSeries(gateways, "and"), r.Command())
	} else if out.Stage == api.StageHeld {
		out.Action = api.Step(r.downtimeText()+", run on "+r.Node, r.Command())
	} else {
		out.Action = r.retreatAction(now)
	}

	stopped := r.latest(Stop)
	for _, m := range r.everyMachine() {
		if m.has(Start) && m.Running {
			downtime := m.Done[Start].Sub(stopped).Seconds()
			out.Downtime = min(downtime, cmp.Or(out.Downtime, downtime))
		}
		if _, involved := r.roleOf(caller, m); involved || caller.Node {
			out.Machines = append(out.Machines, r.describeMachine(m, now, o))
		}
	}

	return out
}

func (r *Record) describeMachine(m *Machine, now time.Time, o Observer) api.FailbackMachine {
	out := api.FailbackMachine{
		Name:    m.Name,
		GroupID: m.Group,
		Home:    m.Home,
		Unsent:  m.Unsent,
		Served:  m.Served,
		Aliases: m.Aliases,
		Hosts:   m.Hosts,
		NBD:     m.NBD,
		Lost:    m.Lost,
	}

	if r.isLeftOut(m) {
		out.LeftOut = m.Blocked
		return out
	}

	dueFor := map[Role]*task{}
	for _, role := range roles {
		dueFor[role] = r.due(m, role, now)
	}

	for _, t := range r.tasks(m) {
		if m.has(t.name) {
			out.Finished = append(out.Finished, string(t.name))
		} else if due := dueFor[t.role]; due != nil && due.name == t.name && r.Ended.IsZero() {
			a := m.Activity[t.role]
			if out.Progress.What == "" {
				out.Progress = api.Progress{What: t.textFor(m), Done: a.Done, Total: a.Total, Unit: "bytes"}
			}
			if a.Error != "" && (out.Error == "" || out.Waits) {
				out.Error = r.daemon(m, t.role).String() + ": " + a.Error
				out.Waits = a.Waits
			}
		}
	}

	if obstacle := r.observe(m, now, o); obstacle != "" {
		out.Error, out.Waits = obstacle, false
	}
	return out
}

// unfinished names a task that prevents the switch.
func (r *Record) unfinished(now time.Time) string {
	for _, m := range r.Machines {
		for _, role := range roles {
			if t := r.due(m, role, now); t != nil && t.name != Follow {
				cause, _ := api.SplitObstacle(m.Activity[role].Error)
				return strings.TrimSuffix("for "+m.Subject()+", "+r.daemon(m, role).String()+" was still "+t.textFor(m)+": "+cause, ": ")
			}
		}
	}
	return "no task was due"
}
