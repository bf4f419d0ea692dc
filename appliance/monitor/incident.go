package monitor

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/monitor/alerts"
	"github.com/weirstor/weir/appliance/monitor/judge"
)

const (
	stageSettles = 4 * time.Second // so that two evaluations agree
	faultSettles = time.Minute     // a failback retries its tasks, and a failover prepares the disks before its run begins
	catchUpFor   = 15 * time.Minute
	namesInMail  = 50
)

// incidentLog remembers what the mails have said about each machine, so that each stage of an
// incident is mailed once.
type incidentLog struct {
	announced map[string]alerts.Announced // by group ID; saved
	pending   map[api.SiteStage]pendingStage
}

// pendingStage is a stage that some machines have reached, and that has not been mailed yet.
type pendingStage struct {
	machines string // a digest
	since    time.Time
}

// mails returns the mails about stages and alerts, given the notifications of the engine's latest
// step.
func (l *incidentLog) mails(now time.Time, st *api.Status, site judge.SiteVerdict, e *alerts.Engine, told []alerts.Change) (out []alerts.Message) {
	if e.SilencedUntil(now, &alerts.Alert{}).IsZero() { // only a silence of all alerts covers this one
		out = l.stageMails(now, st, site, e.Alerts())
	}

	catchingUp := map[string]bool{}
	for id := range l.announced {
		catchingUp[id] = true
	}

	changes := e.ForMail(now, told, func(a *alerts.Alert) bool { return site.Explains(brief(a), catchingUp) })
	for _, c := range changes {
		subject := c.Alert.Subject
		if isLocal(&c.Alert, st.Role) {
			subject = relayedSubject(st.Node, c.Alert.Rule.Name, subject)
		}
		m := alerts.MessageOf(st.Node, now, c)
		m.Topic, m.State = m.Rule+" "+subject, m.Status
		out = append(out, m)
	}

	return out
}

func brief(a *alerts.Alert) api.Alert {
	return api.Alert{Rule: a.Rule.Name, Subject: a.Subject, Failback: a.Failback}
}

func (l *incidentLog) stageMails(now time.Time, st *api.Status, site judge.SiteVerdict, all []alerts.Alert) (out []alerts.Message) {
	reached, before := l.changes(now, site), l.pending
	l.pending = map[api.SiteStage]pendingStage{}

	for _, stage := range slices.Sorted(maps.Keys(reached)) {
		members, ids := reached[stage], []string(nil)
		for _, m := range members {
			ids = append(ids, m.GroupID)
		}

		p := pendingStage{alerts.Digest(ids...), now}
		if before[stage].machines == p.machines {
			p = before[stage]
		}

		if !isDue(stage, now.Sub(p.since), members, all) {
			l.pending[stage] = p
			continue
		}

		if stage == api.SiteHostLost { // the link must also fail over the hosts that were lost earlier
			members = slices.DeleteFunc(slices.Clone(site.Members), func(m judge.Member) bool { return m.Stage != stage })
		}

		s, state := site.Describe(stage, members), string(stage)+" "+p.machines
		overall := ""
		if whole := site.Situation; whole != nil && whole.Text != s.Text {
			overall = whole.Text
		}

		switch was := l.announced[ids[0]].Stage; {
		case stage == "" && (was == api.SiteFailingBack || was == api.SiteFailbackStalled || was == api.SiteHostBack):
			s.Text = "The failback has finished. " + s.Text
		case stage == api.SiteHostBack && (was == api.SiteFailingBack || was == api.SiteFailbackStalled):
			s.Text = "The failback has not brought everything home. " + s.Text
		case stage == api.SiteHostBack && was == api.SiteFailedOver: // the nodes may see the hosts return in different steps
			state = string(stage)
		case stage == api.SiteHostBack && (was == "" || was == api.SiteHostLost):
			s.Text = "The failover has finished. " + s.Text
		}

		out = append(out, alerts.Letter(st.Node, now, "site", state, s.Text, situationMail(s, site.MemberList(members, namesInMail), overall, st)))
		for _, id := range ids {
			l.announced[id] = alerts.Announced{Stage: stage, At: now}
		}
	}

	return out
}

// changes returns the machines whose stage needs a mail, by stage. It records the other changes.
func (l *incidentLog) changes(now time.Time, site judge.SiteVerdict) map[api.SiteStage][]judge.Member {
	reached, present := map[api.SiteStage][]judge.Member{}, map[string]bool{}
	returning := slices.ContainsFunc(site.Members, func(m judge.Member) bool { return l.announced[m.GroupID].Stage == api.SiteHostBack })
	for _, m := range site.Members {
		present[m.GroupID] = true
		switch was := l.announced[m.GroupID].Stage; {
		case m.Stage == was, m.Stage == api.SiteUnknown, m.Stage == api.SiteFailingOver:
		case m.Stage == api.SiteFailedOver && was == api.SiteHostBack: // a host under repair may restart several times
		case m.Stage == api.SiteFailingBack, m.Stage == "" && m.Away, m.Stage == api.SiteHostBack && was == api.SiteFailedOver && returning:
			l.announced[m.GroupID] = alerts.Announced{Stage: m.Stage, At: now}
		default:
			reached[m.Stage] = append(reached[m.Stage], m)
		}
	}

	maps.DeleteFunc(l.announced, func(id string, a alerts.Announced) bool {
		return (a.Stage == "" || !present[id] && len(present) > 0) && now.Sub(a.At) > catchUpFor
	})

	return reached
}

// isDue reports whether a stage has lasted long enough. The loss of a host waits for its alert, so
// that the settings and silences of the rule apply.
func isDue(stage api.SiteStage, age time.Duration, members []judge.Member, all []alerts.Alert) bool {
	switch stage {
	case api.SiteHostLost:
		return slices.ContainsFunc(all, func(a alerts.Alert) bool {
			return a.Active() && a.Told && slices.ContainsFunc(members, func(m judge.Member) bool { return m.ReportsLoss(brief(&a)) })
		})
	case api.SiteNotStarted, api.SiteFailbackStalled:
		return age >= faultSettles
	case api.SiteFailedOver, api.SiteHostBack: // the mail says whether a standby gateway protects the data, which takes a moment
		if slices.ContainsFunc(members, func(m judge.Member) bool { return m.Kind != api.SourceServer && m.Protector == "" }) {
			return age >= faultSettles
		}
	}

	return age >= stageSettles
}

// situationMail returns the text of the mail about s. members lists the machines and volumes that
// it concerns. overall is the sentence about the whole site, or "" to omit it.
func situationMail(s api.Situation, members, overall string, st *api.Status) string {
	page := strings.TrimSuffix(st.Addresses.Page, "/")
	parts := []string{s.Text, members, s.Advice}
	if overall != "" {
		parts = append(parts, "The site as a whole: "+overall)
	}
	if link := s.URL(page); link != "" {
		parts = append(parts, api.Step(s.Label, link))
	}
	if s.At == "" {
		s.At = st.Node
	}
	if s.Command != "" && !st.Appliance {
		parts = append(parts, api.Step("In a terminal on "+s.At, s.Command))
	}
	if s.Command != "" {
		parts = append(parts, "Runbook: "+page+api.ManualPath+api.RunbookOf(api.RuleGatewaySilent))
	}
	return strings.Join(parts, "\n\n") + "\n"
}
