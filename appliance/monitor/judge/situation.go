package judge

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/target/shell"
)

// wording builds the Situation of some machines.
type wording struct {
	api.Situation
	site    SiteVerdict
	members []Member
}

func (v SiteVerdict) about(stage api.SiteStage, level string, members []Member) *wording {
	w := &wording{Situation: api.Situation{Stage: stage, Level: level}, site: v, members: members}
	for _, m := range members {
		w.Hosts, w.Machines, w.Plan = append(w.Hosts, m.Home.Gateway), append(w.Machines, m.Name), cmp.Or(w.Plan, m.Plan)
	}
	slices.Sort(w.Hosts)
	w.Hosts = slices.Compact(w.Hosts)
	return w
}

// Describe states the situation of one or more machines that are at a stage of an incident. The
// stage "" describes its end.
func (v SiteVerdict) Describe(stage api.SiteStage, members []Member) api.Situation {
	w := v.about(stage, "warning", members)
	switch stage {
	case api.SiteHostLost:
		w.hostLost()
	case api.SiteFailingOver:
		w.Text = sentence("the failover of plan " + w.Plan + " is starting machines at the standby site")
		if w.onlyVolumes() {
			w.Text = sentence("the failover of plan " + w.Plan + " is moving volumes to the standby site")
		}
		run := v.plan(w.Plan).Active
		w.step(api.StepWait, "Show progress", planPage(w.Plan)+"/runs/"+url.PathEscape(run.ID), "recovery", "report", w.Plan)
		if run.Obstacle != "" {
			w.Level, w.Text = "error", sentence("the failover of plan "+w.Plan+" is "+run.StateText())
			w.step(api.StepRepair, "Show what to do", "/machines", "status")
		}
	case api.SiteNotStarted:
		w.Level, w.Text = "error", sentence(w.machines("was", "were")+" failed over, but did not start or failed a check")
		w.Advice = "The report of plan " + w.Plan + " shows the cause, if the plan has run. Remove the cause, and repeat the failover. Machines that already run are left alone."
		if w.onlyVolumes() {
			w.Text = sentence(w.machines("was", "were") + " failed over, but no gateway serves the volumes yet")
			w.Advice = "The report of plan " + w.Plan + " shows the cause, if the plan has run. " +
				"Remove the cause, and repeat the failover."
		}
		w.failOver("Repeat the failover")
	case api.SiteFailedOver:
		w.Text = sentence("the failover has finished, and " + w.machines("is", "are") + " at the standby site")
		w.Advice = w.standbyAdvice() + "Fail back when " + w.hosts("is", "are") + " online again, or to a replacement."
		w.failBack(api.StepWait, "Prepare the failback")
	case api.SiteHostBack:
		w.Text = sentence(w.hosts("is", "are") + " online, and " + w.machines("is", "are") + " still at the standby site")
		w.Advice = w.standbyAdvice() + "The copies at home are outdated, so do not start or resume them. A failback copies the changes home before it restarts the machines."
		if w.onlyVolumes() {
			w.Advice = w.standbyAdvice() + "The volumes at home are outdated and closed to hosts, so detach their hosts. A failback copies the changes home."
		}
		w.failBack(api.StepFailBack, "Fail back")
	case api.SiteFailingBack, api.SiteFailbackStalled:
		w.failingBack(v.failbackOf(members[0].GroupID))
	default:
		w.Level, w.Text = "info", sentence(w.machines("is", "are")+" at home, and "+w.hosts("is", "are")+" online")
		if slices.ContainsFunc(members, func(m Member) bool { return m.State != api.MachineProtected }) {
			w.Advice = "Protection has not caught up yet. An alert follows if it does not."
		} else {
			w.Advice = "Protection has resumed."
		}
	}

	return w.Situation
}

func (w *wording) hostLost() {
	w.Level, w.Text = "error", sentence(w.hosts("is", "are")+" unreachable, and "+w.machines("gets", "get")+" no new recovery points")
	var oldest time.Time
	for _, m := range w.members {
		if t := cmp.Or(m.LastRound, m.Recovery.Time); !t.IsZero() && (oldest.IsZero() || t.Before(oldest)) {
			oldest = t
		}
	}

	lost := "the machines are"
	if w.onlyVolumes() {
		lost = "the home site is"
	}

	w.Advice = "Check the power and the network, including the link of the standby site. " +
		"If " + lost + " down and will not return soon, fail over."
	if !oldest.IsZero() {
		w.Advice += " Data written after " + api.TimeText(oldest) + " may then be lost."
	}

	if w.Plan == "" && w.onlyVolumes() {
		w.step(api.StepFailOver, "Fail over", "/failover", slices.Concat([]string{"failover"}, w.Hosts, []string{"--serve"})...)
		return
	}

	if w.Plan == "" {
		w.Advice += " Only a recovery plan starts machines, so create one first."
		w.createPlan()
		return
	}

	if others := slices.DeleteFunc(slices.Clone(w.members), func(m Member) bool { return m.Plan == w.Plan }); len(others) > 0 {
		w.Advice += " " + sentence(w.site.about("", "", others).machines("is", "are")+" not in plan "+w.Plan+", and will not be started by it")
	}

	w.failOver("Fail over")
}

// selection returns the arguments and the query that select the plan's machines on the hosts
// concerned.
func (w *wording) selection() (args []string, query string) {
	args, query = []string{"--plan", w.Plan}, "?plan="+url.QueryEscape(w.Plan)
	for _, host := range w.Hosts {
		if slices.ContainsFunc(w.members, func(m Member) bool { return m.Home.Gateway == host && m.Plan == w.Plan }) {
			args, query = append(args, "--host", host), query+"&host="+url.QueryEscape(host)
		}
	}
	return args, query
}

func (w *wording) failOver(label string) {
	args, query := w.selection()
	if w.Stage == api.SiteNotStarted { // other machines of their hosts may still run at home
		args, query = args[:2], "?plan="+url.QueryEscape(w.Plan)
		for _, m := range w.members {
			if m.Plan == w.Plan {
				args, query = append(args, "--machine", m.Name), query+"&machine="+url.QueryEscape(m.Name)
			}
		}
	}
	w.step(api.StepFailOver, label, "/failover"+query, append([]string{"failover"}, args...)...)
	w.atNode(w.site.plan(w.Plan).Node)
}

func (w *wording) failBack(step api.SiteStep, label string) {
	first := w.members[0]
	switch {
	case !slices.ContainsFunc(w.members, func(m Member) bool { return m.Kind == api.SourceVM || m.Live.ServedBy != "" }):
		w.step(step, "Show how to return", "/machines/"+url.PathEscape(first.Name), "machine", "show", first.Name)
		return
	case w.site.status.Role != api.RoleProvider: // a gateway does not know the plan
		w.step(step, "See how to fail back", "", "status")
		w.Advice += " Start the failback at " + first.Live.Where() + "."
	case w.Plan == "" && w.onlyVolumes() && len(w.members) > 1:
		w.step(step, label, "/failback?machine="+url.QueryEscape(first.Home.Gateway), "failback", first.Home.Gateway)
	case w.Plan == "":
		w.step(step, label, "/failback?machine="+url.QueryEscape(first.Name), "failback", w.site.commandName(first))
	case slices.ContainsFunc(w.site.Members, func(m Member) bool { return m.Plan == w.Plan && m.Away && !slices.Contains(w.Hosts, m.Home.Gateway) }):
		args, query := w.selection()
		w.step(step, label, "/failback"+query, append([]string{"failback"}, args...)...)
	default:
		w.step(step, label, "/failback?plan="+url.QueryEscape(w.Plan), "failback", "--plan", w.Plan)
	}

	w.atNode(first.Live.Node)
}

// standbyAdvice says what the failed-over machines lack.
func (w *wording) standbyAdvice() (text string) {
	if slices.ContainsFunc(w.members, func(m Member) bool { return m.Live.Domain == "" && m.Protector == "" }) {
		text = "Start the machines that no plan has started. "
		if w.onlyVolumes() {
			text = "Repeat the failover for the volumes that no gateway serves. "
		}
	}
	if exposed := slices.DeleteFunc(slices.Clone(w.members), func(m Member) bool { return m.Protector != "" }); len(exposed) > 0 {
		text += sentence(w.site.about("", "", exposed).machines("is", "are")+" not protected there yet; if that lasts, check that a gateway runs on the standby host") + " "
	}
	return text
}

func (w *wording) failingBack(r api.FailbackRun) {
	w.Plan, w.Step, w.Label, w.Command = r.Plan, api.StepWait, "Show progress", r.Command()+" --status"
	if w.Link = "/failback?plan=" + url.QueryEscape(r.Plan); r.Plan == "" {
		w.Link = "/failback?machine=" + url.QueryEscape(r.Machine)
	}

	switch name := "the failback of " + r.Title(); {
	case w.Stage == api.SiteFailbackStalled:
		w.Level, w.Text = "error", sentence(r.Health().Reason)
		w.Step, w.Label = api.StepRepair, "Show what to do"
		w.Advice = strings.TrimSpace("The failback continues when you have removed the cause. " + sentence(r.ClosedText()))
	case len(r.WaitsFor) > 0:
		w.Hosts, w.Step, w.Label, w.Command = r.WaitsFor, api.StepFailBack, "Authorize the failback", r.Command()
		w.Text, w.Advice = sentence(w.hosts("has", "have")+" not authorized "+name+" yet"), "The machines keep running at the standby site."
		if r.OnlyVolumes() {
			w.Advice = "The volumes are still served at the standby site."
		}
		if st := w.site.status; st.Role == api.RoleProvider || !slices.Contains(r.WaitsFor, st.Node) {
			w.At = "host " + r.WaitsFor[0]
		}
	case r.Stage == api.StageHeld && !r.WaitsForHosts():
		w.Text, w.Step, w.Label, w.Command = sentence(name+" is ready to restart the machines at home"), api.StepFailBack, "Finish the failback", r.Command()
		if r.OnlyVolumes() {
			w.Text = sentence(name + " is ready to serve the volumes at home")
		}
		w.atNode(r.Node)
	default:
		w.Text = sentence(name + " is " + r.Text())
	}
}

// routine states the situation of a site without an incident.
func (v SiteVerdict) routine(list api.MachineList) api.Situation {
	st := v.status
	isCopying := func(m Member) bool { return m.FirstCopy }
	copying, moved := v.filter(isCopying), v.filter(func(m Member) bool { return m.Away })
	unknown := v.filter(func(m Member) bool { return m.State == api.MachineUnknown })
	unserved := v.filter(func(m Member) bool {
		return m.State == api.MachineMoved && m.Kind == "" && m.Recovery.AtRisk() && st.Role != api.RoleAll
	})

	atRisk := v.filter(func(m Member) bool {
		return m.State != api.MachineProtected && m.State != api.MachineUnknown && m.State != api.MachineMoved && !isCopying(m)
	})

	w := v.about(api.SiteProtected, "info", v.Members)
	switch {
	case st.Retired:
		w.Stage, w.Text = api.SiteMoved, "This gateway is retired, because its groups have moved for good."
		w.Advice = "Keep the old disks until another site protects the data. This computer can become the standby host."
		w.step(api.StepProtect, "Protect the new site", "", "setup", "standby")
	case list.Stale:
		w.Stage, w.Level, w.Text = api.SiteUnknown, "error", "The cluster does not answer, so no new recovery points reach the standby site."
		w.step(api.StepRepair, "Show the cluster", "/cluster", "doctor")
	case len(atRisk) > 0:
		w = v.about(api.SiteAtRisk, "warning", atRisk)
		w.Text, w.Advice = sentence(w.machines("needs", "need")+" attention"), v.reasonOf(atRisk[0])
		w.step(api.StepRepair, "Show the problem", "/machines/"+url.PathEscape(atRisk[0].Name), "machine", "show", atRisk[0].Name)
		if atRisk[0].Kind == "" {
			w.step(api.StepRepair, "Show the problem", "/groups/"+atRisk[0].GroupID, "group", "show", v.groupName(atRisk[0]))
		}
	case len(copying) > 0:
		w = v.about(api.SiteCopying, "info", copying)
		w.Text = sentence(w.machines("is", "are") + " being copied for the first time, and cannot be recovered yet")
		w.step(api.StepWait, "Show progress", "/machines/"+url.PathEscape(copying[0].Name), "machine", "list")
	case st.Health.State != api.HealthOK:
		w = v.about(api.SiteAtRisk, "warning", nil)
		w.Text, w.Advice = "The site needs attention.", sentence(cmp.Or(st.Health.Reason, st.Health.State))
		w.step(api.StepRepair, "Show the problem", "/events", "alert", "list")
	case len(unknown) > 0:
		w = v.about(api.SiteUnknown, "warning", unknown)
		w.Text, w.Advice = sentence("it is not known whether "+w.machines("is", "are")+" protected"), v.reasonOf(unknown[0])
	case len(unserved) > 0:
		w = v.about(api.SiteMoved, "info", unserved)
		w.Text = sentence(w.machines("was", "were") + " moved to the standby site")
		w.Advice = "No gateway serves or protects the volumes there yet."
		w.step(api.StepProtect, "Serve the volumes", "/failover", "migrate", "cutover", unserved[0].Group)
		w.atNode(unserved[0].Live.Node)
	case len(moved) > 0:
		w = v.about(api.SiteMoved, "info", moved)
		w.Text = sentence(w.machines("was", "were") + " moved to the standby site")
		w.Advice = w.standbyAdvice() + "Finish the move at the standby site. Until then, a failback reverses it."
		w.failBack(api.StepFailBack, "Fail back")
		if st.Role == api.RoleProvider && moved[0].Protector != "" {
			w.Advice = w.standbyAdvice() + "Check the applications, and finish the move. Until then, a failback reverses it."
			w.step(api.StepFinish, "Finish the move", "/migrations", "migrate", "finish", moved[0].Home.Gateway)
		}
	case len(v.Members) == 0:
		w.Stage, w.Text = api.SiteEmpty, "Nothing is protected yet."
		if w.step(api.StepProtect, "Protect machines", "/protect", "protect", "vm", "--all"); st.Role == api.RoleProvider {
			w.At = "each source host"
		}
	default:
		w.protected()
	}

	return w.Situation
}

func (w *wording) protected() {
	st, text := w.site.status, w.machines("is", "are")+" protected"
	unready := slices.IndexFunc(st.Plans, func(p api.PlanSummary) bool { return len(p.Readiness.Problems) > 0 })
	undrilled := slices.IndexFunc(st.Plans, func(p api.PlanSummary) bool { return p.LastDrill == nil })
	switch alert := slices.IndexFunc(st.Alerts, func(a api.Alert) bool { return !a.Clearing }); {
	case unready >= 0:
		p := st.Plans[unready]
		w.Stage, w.Level, w.Plan, text = api.SiteAtRisk, "warning", p.Name, text+", but plan "+p.Name+" is not ready"
		w.step(api.StepRepair, "Show the problem", planPage(p.Name), "recovery", "check", p.Name)
	case alert >= 0:
		w.Stage, w.Level, w.Advice, text = api.SiteAtRisk, "warning", sentence(st.Alerts[alert].Text), text+", but an alert needs attention"
		w.step(api.StepRepair, "Show the problem", "/events", "alert", "list")
	case st.Role == api.RoleProvider && len(st.Plans) == 0:
		w.Stage, text = api.SiteUntested, text+", but there is no recovery plan"
		w.createPlan()
	case undrilled >= 0:
		p := st.Plans[undrilled]
		w.Stage, w.Plan, text = api.SiteUntested, p.Name, text+", but plan "+p.Name+" has not finished a drill"
		if w.step(api.StepDrill, "Run a drill", "/drill?plan="+url.QueryEscape(p.Name), "drill", p.Name); p.Active != nil {
			w.step(api.StepWait, "Show progress", planPage(p.Name)+"/runs/"+url.PathEscape(p.Active.ID), "recovery", "report", p.Name)
		}
		w.atNode(p.Node)
	}

	w.Text = sentence(text)
}

func (w *wording) createPlan() {
	w.step(api.StepPlan, "Create a plan", "/plan-editor", "recovery", "new", "site", "--set")
}

func (w *wording) step(step api.SiteStep, label, link string, args ...string) {
	w.Step, w.Label, w.Link, w.Command = step, label, link, "weir "+shell.Join(args...)
}

// atNode sends the reader to the node that has the plan's hypervisors, unless that is this daemon.
func (w *wording) atNode(name string) {
	if st := w.site.status; name != "" && (name != st.Node || st.Role != api.RoleProvider) {
		w.At = "node " + name
		if page := w.site.nodePages[name]; page != "" {
			w.Link = strings.TrimSuffix(page, "/") + w.Link
		}
	}
}

// machines names or counts the machines, followed by the matching verb.
func (w *wording) machines(singular, plural string) string {
	noun := "machine"
	if w.onlyVolumes() {
		noun = "group"
	}
	if len(w.Machines) != 1 {
		return fmt.Sprintf("%d %ss %s", len(w.Machines), noun, plural)
	}

	name := w.members[0].Title()
	if g, err := w.site.status.Group(w.members[0].GroupID); err == nil && noun == "group" {
		name = g.Title()
	}
	return noun + " " + name + " " + singular
}

// reasonOf returns a sentence with the reason for a member's state.
func (v SiteVerdict) reasonOf(m Member) string {
	if m.Kind == "" {
		return sentence("group " + v.groupName(m) + ": " + m.Reason)
	}
	return sentence("machine " + m.Name + ": " + m.Reason)
}

// groupName returns the name of a member's group for a sentence or a command.
func (v SiteVerdict) groupName(m Member) string {
	g, err := v.status.Group(m.GroupID)
	if err != nil { // a gateway does not have the groups of other hosts
		return m.Group
	}
	return v.status.NameOf(g)
}

// commandName returns the name of a machine, or that of a group of attached volumes.
func (v SiteVerdict) commandName(m Member) string {
	if m.Kind == "" {
		return v.groupName(m)
	}
	return m.Name
}

// MemberList returns a line with the machines among the members, and one with the attached volumes.
// Each has at most limit names, and is left out if it has none.
func (v SiteVerdict) MemberList(members []Member, limit int) string {
	var machines, volumes, lines []string
	for _, m := range members {
		if g, err := v.status.Group(m.GroupID); err == nil && m.Kind == "" {
			volumes = append(volumes, g.Volumes...)
		} else {
			machines = append(machines, m.Name)
		}
	}

	if len(machines) > 0 {
		lines = append(lines, "Machines: "+api.ShortList(machines, limit))
	}
	if len(volumes) > 0 {
		lines = append(lines, "Volumes: "+api.ShortList(volumes, limit))
	}
	return strings.Join(lines, "\n")
}

// onlyVolumes reports whether all members are groups of attached volumes that no plan boots.
func (w *wording) onlyVolumes() bool {
	return !slices.ContainsFunc(w.members, func(m Member) bool {
		plan, entry := api.PlanOf(w.site.status.Plans, m.GroupID)
		return m.Kind != "" || (plan != "" && !entry.Serve)
	})
}

// hosts is like machines.
func (w *wording) hosts(singular, plural string) string {
	switch n := len(w.Hosts); {
	case n == 1:
		return "host " + w.Hosts[0] + " " + singular
	case n > describe.NamesMax:
		return fmt.Sprintf("%d hosts %s", n, plural)
	}
	return "hosts " + english.WordSeries(w.Hosts, "and") + " " + plural
}

func planPage(name string) string { return "/recovery/" + url.PathEscape(name) }

func sentence(text string) string {
	if text == "" {
		return ""
	}
	text = strings.ToUpper(text[:1]) + text[1:]
	if shell.HasCommand(text) { // a full stop would become part of the last command
		return text
	}
	return strings.TrimSuffix(text, ".") + "."
}
