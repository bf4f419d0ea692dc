package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/target/shell"
)

// The stages of a FailbackRun, in their order.
const (
	StageWaiting   = "waiting"   // for the authorization at a gateway, or for protection at the standby site
	StageCopying   = "copying"   // the machines run at the standby site, and their changes are copied home
	StageHeld      = "held"      // the copy is complete, and an operator decides when the machines are shut down
	StageStopping  = "stopping"  // the machines are shut down, and their last changes are copied
	StageStarting  = "starting"  // after the switch: the machines start at home
	StageCleaning  = "cleaning"  // they run at home, and their protection is set up again
	StageDone      = "done"      // they are protected at home
	StageCanceling = "canceling" // the machines start again at the standby site
	StageCanceled  = "canceled"
)

// FailbackScope selects the machines of a failback. Exactly one field is set.
type FailbackScope struct {
	Plan    string `json:"plan,omitempty" doc:"all machines of this recovery plan that run at the standby site"`
	Machine string `json:"machine,omitempty" doc:"one machine, in place of a plan; a request also accepts the name of a group, a volume, a plan, or a home gateway for all of its attached volumes"`
}

// Title returns "plan NAME" or "machine NAME".
func (s FailbackScope) Title() string {
	if s.Plan != "" {
		return "plan " + s.Plan
	}
	return "machine " + s.Machine
}

// Name is like Title for a message that does not know whether a machine, a volume or a gateway is
// meant.
func (s FailbackScope) Name() string {
	if s.Plan != "" {
		return s.Title()
	}
	return s.Machine
}

// Command returns the command that starts the failback at a node, and authorizes it at a gateway.
func (s FailbackScope) Command() string {
	if s.Plan != "" {
		return "weir failback --plan " + shell.Word(s.Plan)
	}
	return "weir failback " + shell.Word(s.Machine)
}

// Find returns the failback of the scope in a list. If no machine has the name, it may be that of a
// plan, a group, a volume or a home gateway.
func (s FailbackScope) Find(runs []FailbackRun) (FailbackRun, error) {
	missing := fmt.Errorf("%w: this daemon has no part in a failback of %s", ErrNotFound, s.Name())
	for _, r := range runs {
		if r.FailbackScope == s {
			return r, nil
		}

		has := slices.ContainsFunc(r.Machines, func(m FailbackMachine) bool { return m.Name == s.Machine })
		if has && r.Ended.IsZero() && r.OfGateway() {
			return r, nil
		}
		if has && r.Ended.IsZero() {
			return FailbackRun{}, Advise(missing, "%s", Step("the machine returns together with its plan", r.Command()+" --status"))
		}
	}

	var named []FailbackRun
	var commands []string
	for _, r := range runs {
		has := slices.ContainsFunc(r.Machines, func(m FailbackMachine) bool { return slices.Contains(m.Aliases, s.Machine) })
		switch {
		case s.Machine != "" && r.Plan == s.Machine:
			return r, nil
		case has && r.Plan != "" && r.Ended.IsZero():
			return FailbackRun{}, Advise(missing, "%s", Step("it returns together with its plan", r.Command()+" --status"))
		case has && r.Plan == "" && (len(named) == 0 || r.Ended.IsZero()):
			named, commands = append(named, r), append(commands, r.Command()+" --status")
		}
	}

	// A replacement gateway may give its own name, and so may the home of a single group.
	if len(named) == 0 && s.Machine != "" {
		for _, r := range runs {
			isHome := slices.ContainsFunc(r.Machines, func(m FailbackMachine) bool { return m.Home == s.Machine })
			if isHome && r.Plan == "" && r.OnlyVolumes() && r.Ended.IsZero() {
				named = append(named, r)
				commands = append(commands, r.Command()+" --status")
			}
		}
	}

	if len(named) > 1 {
		return FailbackRun{}, Advise(fmt.Errorf("%w: %q is ambiguous", ErrConflict, s.Machine), "%s", Step("use one of these names", commands...))
	}
	if len(named) == 1 {
		return named[0], nil
	}
	return FailbackRun{}, Advise(missing, "%s", Step("to start one, run on a provider node", s.Command()))
}

// FailbackRequest starts or continues a failback at a node, or authorizes it at a gateway.
type FailbackRequest struct {
	FailbackScope
	Selection // at a node, and only with a plan

	To   []string `json:"to,omitempty" doc:"at a node: NEW or OLD=NEW, to return machines to the gateway of a replacement host"`
	Hold bool     `json:"hold,omitempty" doc:"at a node: only copy; the machines are shut down after a request without this field"`

	Authorize string `json:"authorize,omitempty" doc:"at a gateway: the field confirmation of an earlier reply; absent: only list the effects"`
	Libvirt   string `json:"libvirt,omitempty" doc:"at a gateway that has never protected the machines: the URI of libvirt; absent: qemu:///system"`
	Dir       string `json:"dir,omitempty" doc:"at a gateway: the directory for new images and for saved blocks"`
	Lost      bool   `json:"lost,omitempty" doc:"at a home gateway, if the gateway that serves its volumes at the standby site is lost: cancel any failback, and take them back at their newest recovery point"`
	Reclaim   string `json:"reclaim,omitempty" enum:"release,undo" doc:"at a home gateway, after a cancellation or the loss of the standby site: let the VMs run on the last point that has arrived completely, or on their images as before the failback"`
}

// The values of FailbackRequest.Reclaim.
const (
	ReclaimRelease = "release"
	ReclaimUndo    = "undo"
)

// FailbackCancel ends a failback before its switch, or returns the machines that cannot start at
// home to the standby site.
type FailbackCancel struct {
	FailbackScope
	Force bool `json:"force,omitempty" doc:"at a node: give up at any stage, and leave all machines as they are"`
}

// FailbackRun is the return of VMs and attached volumes from the standby site to their original
// hosts.
type FailbackRun struct {
	ID string `json:"id"`
	FailbackScope
	Node     string            `json:"node" doc:"the node at which it was started"`
	Stage    string            `json:"stage" enum:"waiting,copying,held,stopping,starting,cleaning,done,canceling,canceled"`
	WaitsFor []string          `json:"waits_for,omitempty" doc:"the gateways that have not authorized it"`
	Reason   string            `json:"reason,omitempty" doc:"why it was canceled"`
	Action   string            `json:"action,omitempty" doc:"the command for which it waits; absent: it needs none"`
	Started  time.Time         `json:"started"`
	Ended    time.Time         `json:"ended,omitzero"`
	Downtime float64           `json:"downtime_seconds,omitempty" doc:"from the end of the last guest's shutdown until the first machine was started at home"`
	Machines []FailbackMachine `json:"machines" doc:"in the order of their start; at a gateway, only its own"`

	Notes        []string `json:"notes,omitempty" doc:"in the reply to the first request at a node: the machines that are left out; after reclaim: the next steps"`
	Effects      []string `json:"effects,omitempty" doc:"in the reply to a request at a gateway: the changes to its host that are not authorized yet"`
	Confirmation string   `json:"confirmation,omitempty" doc:"the value of authorize that accepts exactly these effects"`
}

var stageTexts = map[string]string{
	StageWaiting:  "the machines keep running at the standby site",
	StageCopying:  "the machines keep running at the standby site",
	StageHeld:     "the images at home are kept up to date",
	StageStopping: "the machines are being shut down",
	StageStarting: "the machines are being started at home",
	StageCleaning: "the machines run at home",
	StageDone:     "the machines run at home, and are protected",
}

var servedStageTexts = map[string]string{
	StageWaiting:  "the volumes are still served at the standby site",
	StageCopying:  "the volumes are still served at the standby site",
	StageHeld:     "the volumes at home are kept up to date",
	StageStopping: "the volumes are handed over when their hosts have detached",
	StageStarting: "the volumes are being opened at home",
	StageCleaning: "the volumes are served at home",
	StageDone:     "the volumes are served at home, and are protected",
}

// OnlyVolumes reports whether the failback returns attached volumes and no VM.
func (r FailbackRun) OnlyVolumes() bool {
	return len(r.Machines) > 0 && !slices.ContainsFunc(r.Machines, func(m FailbackMachine) bool { return !m.Served })
}

// OfGateway reports whether the scope is a home gateway, with all of its attached volumes.
func (r FailbackRun) OfGateway() bool {
	isNamed := func(m FailbackMachine) bool { return m.Name == r.Machine }
	belongs := func(m FailbackMachine) bool {
		return m.Home == r.Machine || strings.HasPrefix(m.Title(), r.Machine+"/") // Home may be a replacement
	}
	if r.Plan != "" || !r.OnlyVolumes() {
		return false
	}
	return slices.ContainsFunc(r.Machines, belongs) && !slices.ContainsFunc(r.Machines, isNamed)
}

// Title is like FailbackScope.Title, but returns "gateway NAME" or "group GATEWAY/GROUP" for
// attached volumes.
func (r FailbackRun) Title() string {
	switch {
	case r.OfGateway():
		return "gateway " + r.Machine
	case r.Plan == "" && r.OnlyVolumes():
		return "group " + r.Machines[0].Title()
	}
	return r.FailbackScope.Title()
}

// Returns reports whether the failback brings a group home.
func (r FailbackRun) Returns(g Group) bool {
	return slices.ContainsFunc(r.Machines, func(m FailbackMachine) bool { return m.GroupID == g.ID && m.LeftOut == "" })
}

// Command is like FailbackScope.Command, but names a group of attached volumes as at its home.
func (r FailbackRun) Command() string {
	if r.Plan == "" && r.OnlyVolumes() && !r.OfGateway() {
		return FailbackScope{Machine: r.Machines[0].Title()}.Command()
	}
	return r.FailbackScope.Command()
}

// HostSteps says what an operator must do for attached volumes at the present stage. The commands
// that detach the volumes are in the field Detach of each machine.
func (r FailbackRun) HostSteps() (steps []string) {
	var homes, hosts []string
	returned := map[string][]string{} // by home gateway, its volumes
	for _, m := range r.Machines {
		switch {
		case !m.Served || m.LeftOut != "":
		case slices.Contains(m.Finished, "start"):
			homes = append(homes, m.Home)
			returned[m.Home] = append(returned[m.Home], m.Volumes()...)
		case r.Stage == StageCanceled && len(m.Finished) > 0 && !m.Lost:
			command := FailbackScope{Machine: m.Title()}.Command()
			if r.OfGateway() {
				command = r.Command()
			}
			steps = append(steps, Step("gateway "+m.Home+" keeps the data that it has fetched for the next failback; "+
				"to discard that data, run on "+m.Home, command+" --undo"))
		case m.Hosts != "" && r.Reason == "" && m.Error == "":
			hosts = append(hosts, m.Hosts)
		}
	}

	if len(hosts) > 0 {
		steps = append(steps, "at the standby site, "+strings.Join(hosts, "; ")+
			"; the stage stopping waits until the hosts have detached")
	}

	slices.Sort(homes)
	for _, home := range slices.Compact(homes) {
		if volumes := returned[home]; len(volumes) > 0 {
			steps = append(steps, Step("to print the steps that attach the volumes at home, run on "+home,
				"weir volume attach "+shell.Join(volumes...)))
		}
	}

	return slices.Compact(steps)
}

// Obstacle returns why the failback cannot proceed, and what to do. The cause is empty if it
// proceeds, or only waits for hosts.
func (r FailbackRun) Obstacle() (cause, advice string) {
	cause, advice = r.firstError(false)
	if cause != "" && advice == "" {
		advice = cmp.Or(r.wayOut(), Step("the failback continues when you have removed the cause; to see its progress", r.Command()+" --status"))
	}
	return cause, advice
}

// wayOut returns Action, unless that is only the next step of a failback that waits for an
// operator.
func (r FailbackRun) wayOut() string {
	if len(r.WaitsFor) > 0 || r.Stage == StageHeld {
		return ""
	}
	return r.Action
}

// Advice returns what to do about the obstacle, or else about the hosts for which the failback
// waits. It may be empty.
func (r FailbackRun) Advice() string {
	cause, advice := r.Obstacle()
	if cause == "" {
		_, advice = r.firstError(true)
	}
	return advice
}

// WaitsForHosts reports whether hosts must detach before the failback can proceed.
func (r FailbackRun) WaitsForHosts() bool {
	hosts, _ := r.firstError(true)
	return hosts != ""
}

func (r FailbackRun) firstError(waits bool) (cause, advice string) {
	i := slices.IndexFunc(r.Machines, func(m FailbackMachine) bool { return m.Error != "" && m.Waits == waits })
	if i < 0 {
		return "", ""
	}
	cause, advice = SplitObstacle(r.Machines[i].Error)
	if r.Plan != "" || len(r.Machines) > 1 {
		cause = r.Machines[i].Title() + ": " + cause
	}
	return cause, advice
}

// Health is degraded while the failback has an obstacle.
func (r FailbackRun) Health() Health {
	cause, advice := r.Obstacle()
	if cause == "" {
		return Health{State: HealthOK}
	}
	if way := r.wayOut(); way != "" && way != advice {
		advice = Steps(advice, way)
	}

	return Health{
		State:    HealthDegraded,
		Reason:   "the failback of " + r.Title() + " is held up: " + cause,
		Action:   advice,
		Failback: r.FailbackScope.Title(),
	}
}

// Text returns the stage and its meaning, and names the volumes that no host can attach. An
// obstacle, or the hosts for which the failback waits, replace that meaning.
func (r FailbackRun) Text() string {
	if closed := r.ClosedText(); closed != "" {
		return r.stageText() + "; " + closed
	}
	return r.stageText()
}

// ClosedText names the volumes that are closed at both sites, or returns "".
func (r FailbackRun) ClosedText() string {
	var volumes []string
	for _, m := range r.Machines {
		if m.Closed() {
			volumes = append(volumes, m.Volumes()...)
		}
	}

	if len(volumes) == 0 {
		return ""
	}
	return "closed at both sites: " + english.PluralWord(len(volumes), "volume", "") + " " + ShortList(volumes, 8)
}

func (r FailbackRun) stageText() string {
	switch cause, _ := r.Obstacle(); {
	case cause != "" && r.Stage == StageHeld:
		return "held up after the copy: " + cause
	case cause != "":
		return "held up in the stage " + r.Stage + ": " + cause
	}
	if hosts, _ := r.firstError(true); hosts != "" {
		return r.Stage + "; it waits for hosts to detach: " + hosts
	}

	survived := func(m FailbackMachine) bool { return !m.Lost }
	if r.Stage == StageDone && r.OnlyVolumes() && !slices.ContainsFunc(r.Machines, survived) {
		return r.Stage + "; the volumes are served at home, and need standby disks again"
	}

	texts := stageTexts
	if r.OnlyVolumes() {
		texts = servedStageTexts
	}

	text := r.Stage + "; " + texts[r.Stage] + r.Reason
	if names := r.LeftOut(); len(names) > 0 && r.Reason == "" {
		text += "; left at the standby site: " + strings.Join(names, ", ")
	}
	return text
}

// LeftOut returns the names of the machines without which the failback has continued.
func (r FailbackRun) LeftOut() (names []string) {
	for _, m := range r.Machines {
		if m.LeftOut != "" {
			names = append(names, m.Title())
		}
	}
	return names
}

// Progress sums up the current tasks. Its field Waiting has the first error.
func (r FailbackRun) Progress() Progress {
	p := Progress{What: r.Stage, Unit: "bytes"}
	for _, m := range r.Machines {
		p.Done, p.Total = p.Done+m.Progress.Done, p.Total+m.Progress.Total
		if p.Waiting == "" && m.Error != "" {
			p.Waiting = m.Title() + ": " + m.Error
		}
	}
	return p
}

// FailbackMachine is a machine in a failback.
type FailbackMachine struct {
	Name     string       `json:"name"`
	GroupID  string       `json:"group_id"`
	Home     string       `json:"home" doc:"the gateway to whose host it returns"`
	Finished []string     `json:"finished,omitempty" doc:"the tasks that are complete"`
	Progress Progress     `json:"progress,omitzero" doc:"the current task"`
	Error    string       `json:"error,omitempty" doc:"why it does not proceed: the cause in the first line, and advice in the others; a task that has failed is retried"`
	Waits    bool         `json:"waits,omitempty" doc:"nothing has failed, and the error only names the hosts that must detach"`
	Unsent   UnsentWrites `json:"unsent,omitzero"`
	LeftOut  string       `json:"left_out,omitempty" doc:"why it stays at the standby site, although the other machines return"`

	Served  bool     `json:"served,omitempty" doc:"it is a group of attached volumes"`
	Aliases []string `json:"aliases,omitempty" doc:"the names of its group and its volumes"`
	Hosts   string   `json:"hosts,omitempty" doc:"describes the hosts that were last seen using its volumes at the standby site"`
	Lost    bool     `json:"lost,omitempty" doc:"the gateway that served it was declared lost"`

	Detach []HostSteps `json:"detach,omitempty" doc:"how those hosts detach the volumes"`
	NBD    []string    `json:"nbd,omitempty" doc:"the volumes that those hosts use over NBD"`
}

// Title returns the name of the machine, or GATEWAY/GROUP as at their home for attached volumes.
func (m FailbackMachine) Title() string {
	if !m.Served {
		return m.Name
	}

	for _, alias := range m.Aliases {
		if strings.Contains(alias, "/") { // the name at home comes before that at the standby site
			return alias
		}
	}
	return m.Name
}

// Volumes returns the names that the volumes of a group had when its failback began.
func (m FailbackMachine) Volumes() []string {
	for i, alias := range slices.Backward(m.Aliases) {
		if strings.Contains(alias, "/") { // the volumes follow the names of the group
			return slices.Clone(m.Aliases[i+1:])
		}
	}
	return nil
}

// ServedBy returns the gateway that served a group when its failback began, or "".
func (m FailbackMachine) ServedBy() string {
	for _, alias := range slices.Backward(m.Aliases) {
		if gateway, _, isFullName := strings.Cut(alias, "/"); isFullName {
			return gateway
		}
	}
	return ""
}

// Closed reports whether the standby site has handed the volumes over, and their home has not opened
// them yet. That lasts at least until the hosts of all other groups have detached.
func (m FailbackMachine) Closed() bool {
	return m.Served && slices.Contains(m.Finished, "stop") && !slices.Contains(m.Finished, "start")
}

// Cause returns the first line of the error.
func (m FailbackMachine) Cause() string {
	cause, _ := SplitObstacle(m.Error)
	return cause
}

// UnsentWrites are the blocks in which a machine's original images differed from a snapshot before
// a failback overwrote them.
type UnsentWrites struct {
	Bytes    int64    `json:"bytes"`
	Files    []string `json:"files" doc:"on the home host, a qcow2 overlay for each disk that differed"`
	Snapshot string   `json:"snapshot" doc:"the base of the overlays"`
}

// FailbackRunList lists the latest failback of each plan and machine, the newest first.
type FailbackRunList struct {
	Items []FailbackRun `json:"items"`
}
