package judge

import (
	"cmp"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Verdict is a machine's place, its operation and its problems, which Recovery.Problems lists with
// the most urgent one first.
type Verdict struct {
	api.MachineStatus
	Unready string // why a plan that has the machine is not ready, or ""
}

// Machine judges the machine of a group. It does no I/O, and does not modify f.
func Machine(f Facts) Verdict {
	j := newJudgement(f)
	if j.checkRetired() {
		return j.out
	}

	j.checkCopies()
	j.checkOutage()
	here := j.checkPlace()
	j.checkOperation()

	if here {
		gaps := j.countDisks()
		if j.checkReplication() {
			j.checkPoints()
			j.checkDisks(gaps)
			j.checkOneComputer()
		}
	}

	j.checkRefusedDeletion()
	j.checkJournal()
	j.checkRounds()
	j.checkFailback()
	j.checkServed()
	j.checkSuspect()
	j.checkClock()
	j.checkPlan()
	j.checkEvidence()
	j.add(finding{effect: effect{recovery: api.RecoveryReady, state: api.MachineProtected}})
	j.adviseReturn()
	return j.out
}

// Group returns f.Group with its Recovery.
func Group(f Facts) api.Group {
	f.Group.Recovery = Machine(f).Recovery
	return f.Group
}

// effect is what a finding means for each view. An empty field leaves that view to later findings.
type effect struct {
	severity string // of the problem; a finding without one is only a state
	recovery string // a value of api.Recovery.State
	state    api.MachineState
}

// finding is the result of one check.
type finding struct {
	effect
	rule, text, action string
	next, nextAt       string // by default, the first command of the action, at the group's gateway
	cause              string // as in api.RecoveryProblem
	stopsPlan          bool
	firstCopy          bool
}

// judgement builds a Verdict.
type judgement struct {
	Facts
	record *rpc.MachineRecord
	name   string // of the group, as this daemon's commands accept it
	out    Verdict
}

func newJudgement(f Facts) *judgement {
	g, m, head := f.Group, f.Cluster.GetMachine(), describe.Time(f.Cluster.GetHeadTime())
	plan, drill := api.PlanOf(f.Plans, g.ID)
	out := api.MachineStatus{
		Name:      cmp.Or(m.GetName(), g.Name),
		Kind:      m.GetKind(),
		Identity:  m.GetIdentity(),
		Group:     describe.GroupName(f.Cluster),
		GroupID:   g.ID,
		Home:      describe.Home(m.GetHome()),
		Live:      describe.LivePlace(m),
		Away:      m.GetLive() != nil || g.Elsewhere != nil,
		Copies:    describe.OtherCopies(m),
		Every:     float64(m.GetEveryMs()) / 1000,
		LastRound: head,
		Compared:  describe.Time(m.GetCompared()),
		Plan:      plan,
		LastDrill: drill.LastDrill,
		Drilled:   drill.Drilled,
		Operation: f.Operation.Name,
	}

	if out.Power = describe.Power(m); out.Power == api.PowerOff && !out.Away {
		out.Stopped = describe.Time(m.GetHome().GetStopped())
	}

	out.VMName, out.FreeAt = describe.VMName(m), describe.FreeAt(m.GetRetirement())
	if out.Away && m.GetLive() == nil { // it left under an earlier release, and no node has a record of its disks
		out.Live = api.MachinePlace{}
	}
	if describe.HasProtector(f.Cluster) {
		out.Protector = m.GetProtector()
	}
	if describe.Served(f.Cluster) {
		out.Protector = f.Cluster.GetGatewayName()
	}
	if g.Protection != nil {
		out.Compared = g.Protection.Compared
	}
	if out.Protector != "" && g.LagSeconds > 0 {
		out.LastRound = f.Now.Add(-time.Duration(g.LagSeconds * float64(time.Second)))
	}

	isStandbyImplied := f.Standby != api.StandbyNone && f.GatewayDisks

	// A gateway knows the time of its newest point only if it has committed one since its start.
	out.Recovery = api.Recovery{
		Time:            cmp.Or(g.Committed.Time, head),
		Loss:            describe.Loss(g),
		LagLimitSeconds: f.LagLimit.Seconds(),
		StandbyRequired: f.Standby == api.StandbyRequired || isStandbyImplied,
	}

	if describe.Served(f.Cluster) && len(m.GetLive().GetDisks()) > 0 { // its standby disks are its volumes until the failback
		out.Recovery.StandbyRequired = false
	}

	if f.OneComputer && !f.Standalone && f.Cluster.GetMachine().GetHome().GetGroup() != "" { // a further disk there would protect nothing
		out.Recovery.StandbyRequired = false
	}

	j := &judgement{Facts: f, record: m, name: g.FullName(), out: Verdict{MachineStatus: out}}
	obstacle := f.Cluster.Obstacle()
	if obstacle != nil {
		j.out.Recovery.Time = describe.Time(obstacle.GetTime())
	}

	lagIsUnknown := obstacle != nil && describe.StalledLag(f.Cluster, f.Now) == 0
	if lagIsUnknown || j.lacksProtector() {
		j.out.Recovery.Loss = api.Loss{}
	}
	return j
}

// add records a finding. Every problem is listed, and each state is that of the first finding that
// has one.
func (j *judgement) add(f finding) {
	out, r := &j.out, &j.out.Recovery
	if f.severity != "" {
		r.Problems = append(r.Problems, api.RecoveryProblem{
			Severity: f.severity,
			Rule:     f.rule,
			Text:     f.text,
			Cause:    f.cause,
			Action:   f.action,
		})
	}

	if r.State == "" && f.recovery != "" {
		r.State, r.Rule, r.Reason, r.Action = f.recovery, f.rule, f.text, f.action
	}

	if out.State == "" && f.state != "" {
		out.State, out.Reason = f.state, f.text
		out.FirstCopy = f.firstCopy
		j.setNext(cmp.Or(f.next, firstCommand(f.action)), cmp.Or(f.nextAt, "gateway "+j.Cluster.GetGatewayName()))
	}

	if f.stopsPlan {
		out.Unready = cmp.Or(out.Unready, f.text)
	}
}

func (j *judgement) report(e effect, rule, text, action string) {
	j.add(finding{effect: e, rule: rule, text: text, action: action})
}

func (j *judgement) reportAbout(machine string, e effect, cause, action string) {
	j.add(finding{
		effect: e,
		rule:   api.RuleMachine,
		text:   "machine " + machine + ": " + cause,
		cause:  cause,
		action: action,
	})
}

func (j *judgement) setNext(command, at string) {
	if j.out.Next, j.out.NextAt = command, at; command == "" {
		j.out.NextAt = ""
	}
}

// adviseReturn sets the reason and the next command of a machine that is at the standby site, or on
// its way home.
func (j *judgement) adviseReturn() {
	switch out, op := &j.out, j.Operation; {
	case out.State == api.MachineTwoCopies:
	case op.Next != "":
		out.Reason, out.Next, out.NextAt = op.Text, op.Next, op.NextAt
		out.FirstCopy = false
	case out.State == api.MachineMoved:
		out.Reason = out.Recovery.Reason
		j.setNext(firstCommand(out.Recovery.Action), out.Live.Where())
	case out.State == api.MachineFailedOver:
		if out.Reason = out.Recovery.Reason; out.Reason == "" || out.Recovery.State == api.RecoveryPointsOnly { // it runs on its standby disks
			out.Reason = "it is protected at the standby site"
		}
		j.setNext(firstCommand(out.Recovery.Action), "a gateway that can reach its disks")
		if describe.Served(j.Cluster) && j.HomeRevoked {
			j.setNext(api.FinishCommand(describe.HomeGateway(j.Cluster)), out.Live.Where())
		} else if out.Kind == api.SourceVM || describe.Served(j.Cluster) {
			j.setNext(j.recoveryCommand("failback"), out.Live.Where())
		} else if out.Kind == api.SourceServer && out.Protector != "" {
			j.setNext(api.ServerReturnCommand(j.Group.Name), api.ServerReturnPlace)
		} else if out.Kind == "" {
			j.setNext(out.Next, out.Live.Where())
		}
	}
}

// recoveryCommand returns the failover or failback of the machine's plan, or of the machine if it
// is in none.
func (j *judgement) recoveryCommand(verb string) string {
	if j.out.Plan != "" {
		return shell.Join("weir", verb, "--plan", j.out.Plan)
	}
	if j.ReturnsWithOthers {
		return shell.Join("weir", verb, describe.HomeGateway(j.Cluster))
	}
	if j.out.Kind == "" {
		return shell.Join("weir", verb, describe.HomeName(j.Cluster))
	}
	return shell.Join("weir", verb, j.out.Name)
}

func (j *judgement) detailsCommand() string { return "weir protect show " + shell.Word(j.Group.Name) }
