package failback

import (
	"cmp"
	"slices"
	"time"
)

// Task is one repeatable piece of work for one machine.
type Task string

// The tasks, in their usual order.
const (
	Prepare   Task = "prepare"   // find the protector, let the home gateway read the points, and name the base point
	Authorize Task = "authorize" // wait for the Permit
	Compare   Task = "compare"   // compare the protector's copy with the running machine in full
	Save      Task = "save"      // power the stale VM off, and save the writes that never left its host
	Copy      Task = "copy"      // make the images equal to the newest point
	Follow    Task = "follow"    // like Copy, but it is never finished
	Round     Task = "round"     // make a new point, so that little is left for the last one
	CatchUp   Task = "catch-up"  // like Copy, and check that the images are intact and that the VM could start
	Stop      Task = "stop"      // shut the guest down
	Seal      Task = "seal"      // make the last point, and power the machine off
	Finish    Task = "finish"    // make the images equal to the last point
	HandOver  Task = "hand-over" // record that the machine lives at home
	Start     Task = "start"     // start the original domain
	Undefine  Task = "undefine"  // remove the domain at the standby site
	Adopt     Task = "adopt"     // protect the machine at home
	Recycle   Task = "recycle"   // turn the disks at the standby site into standby disks
	Drop      Task = "drop"      // delete the former protector's copy
	Tidy      Task = "tidy"      // withdraw the grants, and the name of the base point unless saved writes need it

	Resume   Task = "resume"    // after a cancellation, start the machine at the standby site again
	Withdraw Task = "withdraw"  // after a cancellation, end the Permit at home
	Retract  Task = "retract"   // in a retreat, end the Permit at home, unless the VM has started
	TakeBack Task = "take-back" // in a retreat, record that the machine lives at the standby site again
)

// Role is the part that a daemon has in the failback of a machine.
type Role string

// The roles.
const (
	AtNode    Role = "node"
	AtStandby Role = "standby"
	AtHome    Role = "home"
)

// Caller identifies a daemon by its certificate.
type Caller struct {
	Name string
	Node bool
}

func (c Caller) String() string {
	if c.Node {
		return "node " + c.Name
	}
	return "gateway " + c.Name
}

func (r *Record) daemon(m *Machine, role Role) Caller {
	switch role {
	case AtHome:
		return Caller{Name: m.Home}
	case AtStandby:
		return Caller{Name: m.Protector}
	}
	return Caller{Name: r.Node, Node: true}
}

var roles = []Role{AtNode, AtHome, AtStandby}

func (r *Record) roleOf(c Caller, m *Machine) (Role, bool) {
	if i := slices.IndexFunc(roles, func(role Role) bool { return r.daemon(m, role) == c }); i >= 0 {
		return roles[i], true
	}
	return "", false
}

// task says who does a Task, and when.
type task struct {
	name  Task
	role  Role
	text  string // for progress reports
	ready func(situation) bool
}

type situation struct {
	r   *Record
	m   *Machine
	now time.Time
}

func after(t Task) func(situation) bool { return func(s situation) bool { return s.m.has(t) } }

func always(situation) bool { return true }

// forward lists the tasks of a failback. Of those that are ready and not finished, each role does
// the first.
var forward = []task{
	{Prepare, AtNode, "waiting for protection at the standby site", always},
	{Authorize, AtHome, "waiting for authorization", always},
	{Compare, AtStandby, "comparing the running machine with its copy", after(Prepare)},
	{Save, AtHome, "saving the unsent writes", after(Prepare)},
	{Copy, AtHome, "copying the differences", after(Save)},
	{Round, AtStandby, "making a recovery point", func(s situation) bool {
		return !s.r.Hold && s.m.has(Compare) && s.m.has(Copy) && s.r.unblockedHave(Compare, Copy)
	}},
	{CatchUp, AtHome, "checking the host and copying the latest changes", after(Round)},
	{Stop, AtStandby, "waiting for the guest to shut down", situation.mayStop},
	{Seal, AtStandby, "making the last recovery point", after(Stop)},
	{Finish, AtHome, "copying and verifying the last changes", after(Seal)},
	{Follow, AtHome, "keeping the images up to date", func(s situation) bool { return s.m.has(Copy) && !s.m.has(Stop) }},

	{HandOver, AtNode, "switching", func(s situation) bool { return !s.r.Switched.IsZero() }},
	{Start, AtHome, "starting", func(s situation) bool { return s.m.has(HandOver) && s.hasTurn(Start, s.r.Switched) }},
	{Undefine, AtStandby, "removing the domain at the standby site", func(s situation) bool { return s.m.has(Start) && s.mayClean() }},
	{Adopt, AtHome, "setting up protection", func(s situation) bool { return s.m.has(Start) && s.mayClean() }},
	{Recycle, AtNode, "preparing the standby disks", after(Undefine)},
	{Drop, AtStandby, "deleting the copy at the standby site", after(Adopt)},
	{Tidy, AtNode, "cleaning up", after(Drop)},
}

// servedTexts replaces the texts of tasks for attached volumes.
var servedTexts = map[Task]string{
	Prepare:  "preparing the failback",
	Compare:  "waiting for a recovery point at the standby site",
	Stop:     "waiting for the hosts to detach, and handing the volumes over",
	Follow:   "keeping the volumes up to date",
	Start:    "opening the volumes",
	Undefine: "removing the volumes at the standby site",
	Resume:   "serving the volumes at the standby site again",
}

func (t task) textFor(m *Machine) string {
	if m.Served {
		return cmp.Or(servedTexts[t.name], t.text)
	}
	return t.text
}

// backward replaces forward after a cancellation.
var backward = []task{
	{Resume, AtStandby, "starting again at the standby site", func(s situation) bool {
		return s.r.Stopping.IsZero() || s.hasTurn(Resume, s.r.Stopping)
	}},
	{Tidy, AtNode, "cleaning up", always},
	{Withdraw, AtHome, "ending the authorization", always},
}

// retreatTasks replaces forward for a machine whose failback is canceled after the switch.
var retreatTasks = []task{
	{HandOver, AtNode, "switching", always}, // an attempt may be in progress, and must not follow TakeBack
	{Retract, AtHome, "making sure that it does not start at home", always},
	{TakeBack, AtNode, "switching back", after(Retract)},
	{Resume, AtStandby, "starting again at the standby site", func(s situation) bool { return s.m.has(TakeBack) && s.hasTurn(Resume, s.m.Retreat) }},
	{Tidy, AtNode, "cleaning up", after(Resume)},
}

// mayStop reports whether all machines of later steps have shut down.
func (s situation) mayStop() bool {
	return !s.r.Stopping.IsZero() && !slices.ContainsFunc(s.r.Machines, func(o *Machine) bool { return o.Step > s.m.Step && !o.has(Stop) })
}

// mayClean lets the starts go first. It does not wait long for them, because a machine that has
// started needs protection.
func (s situation) mayClean() bool { return s.r.all(Start) || s.now.Sub(s.r.Switched) > time.Minute }

// hasTurn reports whether the machines of earlier steps have been started by t, and have had their
// time to boot. A machine that does not start holds up the later steps only for a limited time
// after began.
func (s situation) hasTurn(t Task, began time.Time) bool {
	if latest := s.r.latest(t); latest.After(began) {
		began = latest
	}

	for _, o := range s.r.Machines {
		switch {
		case o.Step >= s.m.Step || o.retreating() != s.m.retreating():
		case !o.has(t) && s.now.Sub(began) <= 2*patience:
			return false
		case o.Running && o.Delay > 0 && s.now.Sub(o.Done[t]).Seconds() < min(o.Delay, patience.Seconds()):
			return false
		}
	}

	return true
}

func (r *Record) tasks(m *Machine) []task {
	switch {
	case r.isLeftOut(m):
		return leftOutTasks
	case r.Canceled != "":
		return backward
	case m.retreating():
		return retreatTasks
	}
	return forward
}

// due returns the task that a role must do for m now, or nil. A canceled failback does not wait for
// a gateway that only has to end its Permit, so such a task stays due after the end.
func (r *Record) due(m *Machine, role Role, now time.Time) *task {
	tasks := r.tasks(m)
	for i, t := range tasks {
		open := r.Ended.IsZero() || r.isLeftOut(m) || t.name == Withdraw || (t.name == Resume && !r.needsResume(m))
		if open && t.role == role && !m.has(t.name) && t.ready(situation{r, m, now}) {
			return &tasks[i]
		}
	}
	return nil
}
