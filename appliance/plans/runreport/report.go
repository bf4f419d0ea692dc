package runreport

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
)

// report is the content of both formats.
type report struct {
	Title    string
	Result   string
	Outcome  string
	Facts    []fact
	Machines []machine
}

type machine struct {
	Group   string
	Result  string
	Outcome string
	Facts   []fact
}

type fact struct{ Name, Value string }

func newReport(run api.Run) report {
	r := report{
		Title:   fmt.Sprintf("%s %s of plan %s", capitalized(run.Kind), run.ID, run.Plan),
		Result:  run.Result,
		Outcome: outcome(run),
	}

	r.Facts = present(
		fact{"Error", run.Error},
		fact{"Started", fmt.Sprintf("%s at node %s", timestamp(run.Started), run.Node)},
		fact{"Requested point", run.At},
		fact{"Objective", objective(run)},
		fact{"Machines", machinesState(run)},
	)

	for _, m := range run.Machines {
		r.Machines = append(r.Machines, newMachine(m))
	}

	return r
}

func outcome(run api.Run) string {
	switch after := duration(run.Duration().Seconds()); run.Result {
	case "":
		return run.State
	case api.ResultFailed:
		return "FAILED after " + after
	case api.ResultStarted:
		if !slices.ContainsFunc(run.Machines, func(m api.RunMachine) bool { return m.Result == api.ResultStarted }) {
			return "finished after " + after + ", with every machine left off"
		}
		return "started after " + after + ", but not every machine has a check"
	default:
		return run.Result + " after " + after
	}
}

func objective(run api.Run) string {
	limit := duration(run.ObjectiveSeconds)
	switch {
	case run.ObjectiveSeconds == 0:
		return ""
	case run.Late():
		return limit + ", MISSED by " + duration(run.Duration().Seconds()-run.ObjectiveSeconds)
	case run.Result == api.ResultPassed:
		return limit + ", met"
	}
	return limit
}

func machinesState(run api.Run) string {
	boots := slices.ContainsFunc(run.Machines, func(m api.RunMachine) bool { return !m.Serve })
	if run.Kind != api.RunDrill || !boots {
		return ""
	}
	return map[string]string{
		api.RunKept:     "kept running until " + timestamp(run.KeepUntil),
		api.RunCleaning: "being removed",
		api.RunDone:     "removed, with their clones",
	}[run.State]
}

func newMachine(m api.RunMachine) machine {
	out := machine{Group: m.Group, Result: m.Result, Outcome: machineOutcome(m)}
	facts := []fact{{"Cause", m.Explanation}, {"Power", m.PowerReason}, {"Step", fmt.Sprint(m.Step)}, {"Recovery point", point(m.Point)}}
	if m.Domain != "" {
		facts = append(facts, fact{"Domain", m.Domain + " on " + m.Hypervisor})
	}

	facts = append(facts, servedFacts(m)...)
	for _, c := range m.Results {
		facts = append(facts, fact{"Check", c.Check + ": " + checkOutcome(c, m.Result != "")})
	}

	if m.BytesRead > 0 {
		facts = append(facts, fact{"Read from disks", humanize.IBytes(uint64(m.BytesRead))})
	}

	facts = append(facts, fact{"Outside the plan", strings.Join(m.Outside, ", ")})
	for _, warning := range m.Warnings {
		facts = append(facts, fact{"Warning", warning})
	}

	out.Facts = present(facts...)
	return out
}

func servedFacts(m api.RunMachine) []fact {
	switch {
	case !m.Serve || m.Result != api.ResultPassed:
		return nil
	case m.Served == nil:
		return []fact{{"Check", "the point has no known lost blocks, and a sample of each volume can be read"}}
	}
	facts := []fact{{"Served by", "gateway " + m.Served.Gateway + ", as group " + m.Served.Group}}
	for _, v := range m.Served.Volumes {
		facts = append(facts, fact{"Volume", v.Name + " at " + cmp.Or(v.Attach.ISCSI, v.Attach.NBD)})
	}
	return facts
}

func machineOutcome(m api.RunMachine) string {
	text := cmp.Or(m.Result, m.Phase)
	if m.Result == api.ResultFailed {
		text = "FAILED"
	}

	switch {
	case m.Result == api.ResultStarted:
		text += ", but it has no checks"
	case m.Result == api.ResultDefined && m.Serve:
		text = "failed over, and not served"
	case m.Result == api.ResultDefined:
		text += ", and left off"
	case m.Result == "" && (m.Phase == api.MachineRemoved || m.Phase == api.MachinePending):
		text = "no result"
	case !m.Started.IsZero() && !m.Ended.IsZero():
		text += " after " + duration(m.Ended.Sub(m.Started).Seconds())
	}

	if m.Optional {
		text += " (optional)"
	}
	return text
}

func checkOutcome(c api.CheckResult, final bool) string {
	if c.Passed {
		return "passed after " + duration(c.AfterSeconds)
	}
	text := "not passed"
	if final {
		text = "FAILED"
	}
	if c.Detail != "" {
		text += " (" + c.Detail + ")"
	}
	return text
}

func point(p api.Point) string {
	switch {
	case p == api.Point{}:
		return ""
	case p.Time.IsZero():
		return fmt.Sprintf("sequence %d", p.End)
	}
	return fmt.Sprintf("%s (sequence %d)", timestamp(p.Time), p.End)
}

// present returns the facts that have a value.
func present(facts ...fact) (out []fact) {
	for _, f := range facts {
		if f.Value != "" {
			out = append(out, f)
		}
	}
	return out
}

func timestamp(t time.Time) string { return t.Local().Format("2006-01-02 15:04:05 MST") }

func duration(seconds float64) string {
	if seconds < 10 {
		return fmt.Sprintf("%.1fs", seconds)
	}
	return time.Duration(seconds * float64(time.Second)).Round(time.Second).String()
}

func capitalized(word string) string {
	n := min(1, len(word))
	return strings.ToUpper(word[:n]) + word[n:]
}
