package api

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/target/shell"
)

// RecoveryPlan says on which hypervisors and in which order the machines of an application start at
// the standby site.
type RecoveryPlan struct {
	Name             string            `json:"name"`
	Networks         map[string]string `json:"networks,omitempty" doc:"the bridge at the standby site, by the name of the network in the machines' definitions"`
	ObjectiveSeconds float64           `json:"objective_seconds,omitempty" doc:"the recovery time objective: the time until all checks have passed; absent: none"`
	Drill            *Timetable        `json:"drill,omitempty" doc:"when drills run; absent: only on request"`
	DrillSpace       int64             `json:"drill_space" doc:"the bytes that the machines of a drill may write in total"`
	Machines         []PlanMachine     `json:"machines" doc:"in the order of their steps, including those that others stands for at present"`

	Others       *PlanOthers `json:"others,omitempty" doc:"the entry for all protected machines that no plan names; absent: the plan has only those that it names"`
	Exclude      []string    `json:"exclude,omitempty" doc:"machines that need no plan"`
	SameNetworks bool        `json:"same_networks,omitempty" doc:"a network that is not in networks is connected to the bridge or libvirt network of the same name"`
}

// PlanOthers is the entry "all other machines" of a plan. Its PlanMachine has their step and
// settings, and no group.
type PlanOthers struct {
	PlanMachine
	Hosts []string `json:"hosts,omitempty" doc:"only the machines of these gateways; absent: of every gateway that no other plan lists here"`
}

// Timetable lists times that recur every day or every week. Its fields are those of a snapshot
// schedule.
type Timetable struct {
	EverySeconds int64    `json:"every_seconds,omitempty" doc:"whole minutes that divide a day; a day when absent"`
	At           string   `json:"at,omitempty" doc:"one of the times of day, as HH:MM; 00:00 when absent"`
	Days         []string `json:"days,omitempty" doc:"the weekdays, from mon to sun; all when absent"`
	Zone         string   `json:"zone,omitempty" doc:"IANA time zone; the node's when absent"`
}

// PlanMachine is a machine in a recovery plan.
type PlanMachine struct {
	Group         string      `json:"group" doc:"GATEWAY/GROUP"`
	Step          int         `json:"step" doc:"from 1; the machines of a step start together, after the previous step has ended"`
	Hypervisor    string      `json:"hypervisor" doc:"a name in the node's setting hypervisors"`
	Memory        int64       `json:"memory,omitempty" doc:"in bytes; absent: as in the machine's definition"`
	CPUs          int         `json:"cpus,omitempty" doc:"absent: as in the machine's definition"`
	Checks        []PlanCheck `json:"checks,omitempty"`
	WithinSeconds float64     `json:"within_seconds" doc:"the time from power-on in which all checks must pass"`
	WaitSeconds   float64     `json:"wait_seconds,omitempty" doc:"an additional delay before the step ends"`
	Optional      bool        `json:"optional,omitempty" doc:"its failure does not fail the run"`

	Serve bool   `json:"serve,omitempty" doc:"a gateway of the standby site serves its volumes to hosts, and nothing is booted"`
	Start string `json:"start,omitempty" enum:"always,never" doc:"absent: it is started unless it was off before the incident"`
	Other bool   `json:"other,omitempty" doc:"the plan does not name it, but has it as one of all other machines"`
}

// The values of PlanMachine.Start.
const (
	StartAlways = "always"
	StartNever  = "never"
)

// The kinds of a PlanCheck.
const (
	CheckAgent = "agent" // the guest agent answers
	CheckPort  = "port"  // a TCP port accepts connections
	CheckRun   = "run"   // a command in the guest exits with 0
	CheckHook  = "hook"  // a program on the node exits with 0
)

// PlanCheck is a condition that shows that a machine works.
type PlanCheck struct {
	Kind     string `json:"kind" enum:"agent,port,run,hook"`
	Argument string `json:"argument,omitempty" doc:"port: IPV4:PORT; run: a command line for the guest's shell; hook: a name in the node's setting check_hooks"`
	Static   bool   `json:"static,omitempty" doc:"port: in a drill, the guest must have the address without DHCP"`
}

// String returns the check as a plan file spells it.
func (c PlanCheck) String() string {
	if c.Argument == "" {
		return c.Kind
	}
	if c.Static {
		return c.Kind + " " + c.Argument + " static"
	}
	return c.Kind + " " + c.Argument
}

// PlanSet is the request to create or replace a recovery plan.
type PlanSet struct {
	Source string        `json:"source" request:"optional" doc:"the plan file, in YAML or JSON"`
	Plan   *RecoveryPlan `json:"plan,omitempty" doc:"used if source is empty: the node writes the file, without the machines that are marked as other. A draft has both fields"`
}

// PlanStatus is a stored recovery plan with its state.
type PlanStatus struct {
	PlanSummary
	Plan    RecoveryPlan `json:"plan"`
	Source  string       `json:"source" doc:"the plan file as it was set"`
	Changed time.Time    `json:"changed"`
	Loss    Loss         `json:"loss" doc:"the largest loss among the plan's groups if they were failed over now"`
}

// PlanSummary is the readiness of a recovery plan, and its latest runs.
type PlanSummary struct {
	Name      string      `json:"name"`
	Node      string      `json:"node" doc:"the node at which the plan was set; it checks the readiness, and runs scheduled drills and moves"`
	Groups    []PlanGroup `json:"groups"`
	Readiness Readiness   `json:"readiness"`
	Excluded  []string    `json:"excluded,omitempty" doc:"the UUIDs of the groups whose machines need no plan"`

	CheckProblems int `json:"check_problems,omitempty" doc:"how many of the first problems come from the latest check; the others follow from the state of the machines"`

	NextDrill  time.Time   `json:"next_drill,omitzero" doc:"when the next scheduled drill is due; in the past while it is overdue"`
	Active     *RunSummary `json:"active,omitempty" doc:"the newest run that has not finished"`
	LastDrill  *RunSummary `json:"last_drill,omitempty" doc:"the newest drill that has a result and was not cancelled"`
	LastPassed *RunSummary `json:"last_passed,omitempty" doc:"of the drills that passed, the one with the newest recovery points; they are kept"`
}

// PlanGroup is a group of a plan, with the results of its machine in drills.
type PlanGroup struct {
	Name      string    `json:"name" doc:"GATEWAY/GROUP, as in the plan"`
	ID        string    `json:"id"`
	Host      string    `json:"host,omitempty" doc:"the gateway of its machine's home"`
	LastDrill string    `json:"last_drill,omitempty" enum:"passed,started,failed,skipped" doc:"its result in the plan's last drill"`
	Drilled   time.Time `json:"drilled,omitzero" doc:"when that drill started"`
	Passed    Point     `json:"passed,omitzero" doc:"its recovery point in the plan's last passed drill"`

	Serve        bool   `json:"serve,omitempty" doc:"the plan serves its volumes instead of booting them"`
	Unchecked    bool   `json:"unchecked,omitempty" doc:"it has joined the plan since the latest check of its readiness"`
	LastFailover string `json:"last_failover,omitempty" enum:"passed,started,defined,failed,skipped" doc:"its result in the plan's newest failover"`
}

// OfHosts returns the selection of the plan's machines on the given hosts. It selects all if they
// have all of its machines, or none.
func (p PlanSummary) OfHosts(hosts ...string) Selection {
	if !slices.ContainsFunc(p.Groups, func(g PlanGroup) bool { return g.Host != "" && !slices.Contains(hosts, g.Host) }) {
		return Selection{}
	}
	own := slices.DeleteFunc(slices.Clone(hosts), func(host string) bool {
		return !slices.ContainsFunc(p.Groups, func(g PlanGroup) bool { return g.Host == host })
	})
	return Selection{Hosts: strings.Join(own, ",")}
}

// FailoverCommand returns the command that fails over the plan's machines on the given hosts, and
// no others.
func (p PlanSummary) FailoverCommand(hosts ...string) string {
	return "weir failover --plan " + shell.Word(p.Name) + p.OfHosts(hosts...).Flags()
}

// DrilledPoints returns the time of the oldest of the points that are kept because they passed a
// drill, or the zero time.
func (p PlanSummary) DrilledPoints() (oldest time.Time) {
	for _, g := range p.Groups {
		if t := g.Passed.Time; !t.IsZero() && (oldest.IsZero() || t.Before(oldest)) {
			oldest = t
		}
	}
	return oldest
}

// PlanOf returns the plan that has the group with the given ID, and the group's entry in it. The
// name is empty if there is none.
func PlanOf(plans []PlanSummary, groupID string) (name string, _ PlanGroup) {
	for _, p := range plans {
		for _, g := range p.Groups {
			if g.ID == groupID {
				return p.Name, g
			}
		}
	}
	return "", PlanGroup{}
}

// Readiness is the result of checking what a plan needs, without starting a machine.
type Readiness struct {
	Checked  time.Time `json:"checked,omitzero"`
	Problems []string  `json:"problems,omitempty" doc:"what would make a run fail"`
	Warnings []string  `json:"warnings,omitempty"`

	Cause string `json:"cause,omitempty" doc:"the first problem without its advice"`
}

// AddProblem adds a problem, unless it is already listed. The cause has no full stop, and the
// advice is empty or whole sentences.
func (r *Readiness) AddProblem(cause, advice string) {
	if len(r.Problems) == 0 {
		r.Cause = cause
	}
	if text := strings.TrimSpace(cause + ". " + advice); !slices.Contains(r.Problems, text) {
		r.Problems = append(slices.Clip(r.Problems), text)
	}
}

// Ready reports whether the plan was checked, and no problem was found.
func (r Readiness) Ready() bool { return !r.Checked.IsZero() && len(r.Problems) == 0 }

// Text describes the readiness in a few words.
func (r Readiness) Text() string {
	switch n := len(r.Problems); {
	case r.Checked.IsZero():
		return "not checked"
	case n == 0:
		return "ready"
	case n == 1:
		return "not ready (1 problem)"
	default:
		return fmt.Sprintf("not ready (%d problems)", n)
	}
}

// PlanList lists the recovery plans by name.
type PlanList struct {
	Items     []PlanStatus `json:"items"`
	Unplanned []string     `json:"unplanned,omitempty" doc:"the groups that are in no plan, as GATEWAY/GROUP"`
}

// PlanPoints selects the recovery points that a plan's machines start from. Without a field, they
// are the newest.
type PlanPoints struct {
	At      string    `query:"at" doc:"the name of a snapshot that each group has"`
	Time    time.Time `query:"time" doc:"RFC 3339; without at, or for a group without that snapshot: the newest point that is not after it"`
	Drilled bool      `query:"drilled" doc:"the points of the last passed drill"`
}

// DrillRequest is the request to run a drill.
type DrillRequest struct {
	Plan string `path:"plan"`
	PlanPoints
	Keep time.Duration `query:"keep" doc:"seconds for which the machines keep running after the result"`
	Selection
}

// PlanFailoverRequest is the request to fail over the groups of a plan, and to start their
// machines.
type PlanFailoverRequest struct {
	Plan string `path:"plan"`
	PlanPoints
	Skip        []string `query:"skip" doc:"GATEWAY/GROUP that is neither fenced nor started; may be repeated"`
	Force       bool     `query:"force" doc:"although a gateway is not known to be gone, or another node has not finished a failover or move of the plan"`
	SkipCompare bool     `query:"skip_compare" doc:"do not read block devices and NBD exports as a whole first"`
	Dir         string   `query:"dir" doc:"directory on this node for the files that clones fill"`

	Selection
	Start    []string `query:"start" doc:"a machine that is started although it was off; may be repeated"`
	LeaveOff []string `query:"leave_off" doc:"a machine that is failed over and defined, but not started; may be repeated"`
}

// PlanCutoverRequest is the request to cut over the groups of a plan, and to start their machines.
type PlanCutoverRequest struct {
	Plan string   `path:"plan"`
	Skip []string `query:"skip" doc:"GATEWAY/GROUP whose machine is not started or checked; it is cut over all the same; may be repeated"`
	Selection
}
