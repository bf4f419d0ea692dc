package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// GroupStatus prints a group's replication state for weir status.
func GroupStatus(p *output.Printer, g api.Group) {
	p.Line("\ngroup %s: replication %s, point %d, lag %s", g.Title(), g.Replication, g.Committed.End, groupLagText(g))

	if g.Gateway != nil {
		p.Line("  %s", g.ContactText())
	} else {
		p.Line("  waiting %d epochs (%s), log %s of %s", g.Pending.Epochs, waitingText(g), output.Size(g.Log.UsedBytes), output.Size(g.Log.BudgetBytes))
		if w := g.Pending; w.Epochs > 0 && w.ExpectedBytes > 0 && !g.Rates.Overflow {
			p.Line("  %s", Backlog(w.Bytes+w.ActiveBytes, w.ExpectedBytes, false))
		}
	}

	if g.Elsewhere != nil {
		p.Line("  %s", g.Elsewhere.Text())
	}

	for _, fact := range recoveryFacts(g) {
		p.Line("  %s: %s", fact[0], fact[1])
	}

	if text := catchUpText(g); text != "" {
		p.Line("  %s", text)
	}
	if g.Limit != nil {
		p.Line("  %s", LimitText(g.Limit))
	}

	showRetained(p, g.Kept)
	if g.Quota != nil && g.Quota.Bytes > 0 {
		p.Line("  quota: %s", QuotaText(*g.Quota))
	}

	for _, v := range g.DeletedVolumes {
		p.Line("  %s", v.Text())
	}

	if g.CutOff {
		p.Line("  %s", g.ExposureText())
	} else if g.Bottleneck != "" && g.Elsewhere == nil { // a group that has left has nothing to catch up with
		p.Line("  lags because of %s: %s", g.Bottleneck, g.BottleneckText)
		Advice(p, "  do: ", g.BottleneckAction)
	}

	if w := g.Wire; w.CommittedBytes > 0 && w.PackBytes > 0 {
		p.Line("  %s of committed writes were sent as %s (%.1f : 1)", output.USize(w.CommittedBytes), output.USize(w.PackBytes),
			float64(w.CommittedBytes)/float64(w.PackBytes))
	}
	if resent := g.Wire.ResentBytes; resent > 0 {
		p.Line("  %s had to be sent again", output.USize(resent))
	}

	if len(g.Choices) > 0 && g.Elsewhere == nil && g.Health.Reason != "" {
		p.Line("  %s", g.Health.Reason)
	} else if g.Error != "" && !g.CutOff && g.Elsewhere == nil {
		p.Line("  error: %s", g.Error)
	}
}

// recoveryFacts returns, with their labels, to which time a group can be recovered and whether its
// standby disks are ready.
func recoveryFacts(g api.Group) [][2]string {
	r := g.Recovery
	if r.State == "" || g.Elsewhere != nil || len(g.Volumes) == 0 {
		return nil
	}

	point := "no recovery point yet"
	switch {
	case r.State == api.RecoveryFirstSync && len(r.Unsynced) == 0:
		point = "not possible until the first sync is complete"
	case !r.Time.IsZero():
		point = "to " + output.Time(r.Time) + "; would lose " + r.Loss.Text()
	case g.Committed.End > 0:
		point = fmt.Sprintf("to point %d; would lose %s", g.Committed.End, r.Loss.Text())
	}

	if len(r.Unsynced) > 0 {
		point += "; without " + strings.Join(r.Unsynced, ", ") + ", whose first sync is not complete"
	}

	standby := r.StandbyText()
	switch {
	case len(r.Lacking) > 0 && r.StandbyRequired:
		standby = "missing for " + api.ShortList(r.Lacking, 8)
	case len(r.Lacking) > 0:
		standby = "none for " + api.ShortList(r.Lacking, 8) + ", and none required"
	}

	return [][2]string{{"recovery", point}, {"standby disks", standby}}
}

// catchUpText describes a group's write and commit rates, overflow and throttling. It returns "" if
// there is nothing to report.
func catchUpText(g api.Group) string {
	r := g.Rates
	var out []string
	if r.Overflow {
		out = append(out, "overflow: the write log filled up, so the next point covers all writes since")
	}
	if r.DirtyingBytes >= 1 {
		out = append(out, fmt.Sprintf("hosts write %s/s", output.Size(int64(r.DirtyingBytes))))
	}
	if r.DrainingBytes >= 1 && g.Pending.Bytes > 0 && !g.CutOff {
		out = append(out, fmt.Sprintf("up to %s/s can be committed", output.Size(int64(r.DrainingBytes))))
	}
	if r.Throttle {
		out = append(out, "hosts are throttled while it lags")
	}
	if g.Log.NoSpace != "" {
		out = append(out, "no free space on the disk")
	}
	return strings.Join(out, ", ")
}

// groupLagText formats a group's lag, and mentions stalled standby disks, which the lag does not
// include.
func groupLagText(g api.Group) string {
	switch {
	case g.LagUnknown:
		return "not known"
	case g.StalledDisks > 0:
		return output.Lag(g.LagSeconds) + " to the cluster, but " + english.Plural(g.StalledDisks, "standby disk is", "standby disks are") + " not being updated"
	}
	return output.Lag(g.LagSeconds)
}

// Backlog describes the bytes that wait at a gateway, and the bytes that are expected on the link
// for them. Writes that have overflowed from the log have no estimate, and a gateway of an earlier
// release reports none.
func Backlog(waiting, expected int64, overflow bool) string {
	switch text := output.Size(waiting) + " waiting"; {
	case overflow:
		return "more than " + text
	case expected > 0:
		return text + ", about " + output.Size(expected) + " to send"
	default:
		return text
	}
}

// waitingText formats the bytes that wait at the gateway. After a log overflow the figure is a
// lower bound.
func waitingText(g api.Group) string {
	switch {
	case g.Gateway != nil:
		return "-"
	case g.Rates.Overflow:
		return "more than " + output.Size(g.Pending.Bytes)
	}
	return output.Size(g.Pending.Bytes)
}

// GroupDetails prints a group's settings, its branches and the decisions that are open.
func GroupDetails(p *output.Printer, g api.Group) {
	p.Row("group", g.Title(), g.ID)
	p.Row("replication", g.Replication, g.Error)
	p.Row("committed", g.Committed.End, g.Committed.Timeline)

	if g.Gateway != nil {
		p.Row("contact", g.ContactText())
	} else {
		Mode(p, g.Mode)
	}

	for _, fact := range recoveryFacts(g) {
		p.Row(fact[0], fact[1])
	}

	if g.Quota != nil {
		p.Row("quota", QuotaText(*g.Quota))
	}

	if g.Kept != nil {
		p.Row("points", "back to "+output.Time(g.Kept.Oldest), g.Kept.LockText())
		if !g.Kept.JournalSince.IsZero() {
			p.Row("journal", "back to "+output.Time(g.Kept.JournalSince), output.Size(g.Kept.JournalBytes))
		}
		if g.Kept.Note != "" {
			p.Message("retention", g.Kept.Note)
		}
	}

	for _, v := range g.DeletedVolumes {
		p.Row("deleted", v.Text())
	}

	for _, s := range g.FailingSchedules {
		p.Row("schedule", s.Name+" fails: "+s.Error)
	}

	if g.Weight != 0 && g.Weight != api.WeightDefault {
		p.Row("weight", g.Weight)
	}

	for _, x := range [][2]string{{"volumes", strings.Join(g.Volumes, ", ")}, {"migration", g.Migration}, {"failback", g.Failback}} {
		if x[1] != "" {
			p.Row(x[0], x[1])
		}
	}

	if len(g.Choices) > 0 {
		p.Row("to decide", "weir group "+strings.Join(g.Choices, " | ")+api.GroupArgument(g.Name))
	}

	for _, b := range g.Branches {
		p.Row("branch", output.Time(b.At), b.Path, b.Reason)
	}

	for _, text := range g.RestoreLoss {
		p.Row("lost", text)
	}

	h := g.Health
	if h.Reason == "" {
		h = g.Recovery.Health()
	}

	if h.Reason != "" {
		p.Line("%s: %s", h.State, h.Reason)
		Advice(p, "do: ", h.Action)
	}
}

// WithoutUnusedGroups removes each default group that has no volumes, no data and no problem from a
// status, unless no other group would remain.
func WithoutUnusedGroups(st api.Status) api.Status {
	unused := map[string]bool{}
	for _, g := range st.Glances() {
		hasFormerVolumes := len(g.DeletedVolumes) > 0 || (g.Gateway != nil && g.Committed.End > 0)
		isEmpty := g.Standing == api.Unused && !hasFormerVolumes
		unused[g.ID] = g.Name == api.DefaultGroup && isEmpty && len(g.Recovery.Problems) == 0
	}

	isUnused := func(g api.Group) bool { return unused[g.ID] }
	if listed := slices.DeleteFunc(slices.Clone(st.Groups), isUnused); len(listed) > 0 {
		st.Groups = listed
	}
	return st
}

// GroupTable prints a summary line and one row for each group.
func GroupTable(p *output.Printer, all []api.Glance) {
	if len(all) == 0 {
		p.Line("no groups yet; they appear when a gateway connects")
		return
	}

	count := map[api.Standing]int{}
	for _, g := range all {
		count[g.Standing]++
	}

	var sums []string
	for _, s := range api.Standings() {
		if count[s] > 0 {
			sums = append(sums, fmt.Sprintf("%s: %d", s.Label(), count[s]))
		}
	}

	p.Line("%s; %s", english.Plural(len(all), "group", ""), strings.Join(sums, ", "))
	p.Row("GROUP", "STATE", "LAG", "VOLUMES", "OLDEST", "STANDBY", "WHY")

	for _, g := range all {
		late := output.Lag(g.LagSeconds)
		if g.LagUnknown {
			late = "not known"
		}
		p.Row(cmp.Or(g.Title(), g.ID), g.Standing.Label(), late, len(g.Volumes), oldestPointAge(g.Kept), g.Recovery.StandbyText(), output.OrDash(g.Why))
	}
}

// oldestPointAge formats the age of the oldest retained recovery point.
func oldestPointAge(k *api.Kept) string {
	if k == nil || k.Oldest.IsZero() {
		return "-"
	}
	return strings.TrimSuffix(humanize.Time(k.Oldest), " ago")
}

// Mode prints the replication mode of a group.
func Mode(p *output.Printer, m api.GroupMode) {
	policy := ""
	switch {
	case m.Degraded:
		policy = "DEGRADED: flushes are acknowledged before they are committed"
	case m.Mode == api.ModeSync && m.DegradeAfter > 0:
		policy = fmt.Sprintf("a flush waits for its commit, %g s at most", m.DegradeAfter)
	case m.Mode == api.ModeSync:
		policy = "a flush waits for its commit"
	}
	p.Row("mode", m.Mode, policy)
}

// QuotaText describes a group's usage and quota.
func QuotaText(q api.Quota) string {
	taken := "its points take " + output.Size(q.Held)
	if q.Held == 0 { // nodes that have just started report the same
		taken = "as counted so far, " + taken
	}
	switch {
	case q.Bytes == 0:
		return taken + " on each provider node, no quota"
	case q.Full:
		return fmt.Sprintf("AT ITS QUOTA: its points take %s on a provider node, %s are allowed; no new points are accepted", output.Size(q.Held), output.Size(q.Bytes))
	}
	return fmt.Sprintf("%s of %s allowed on each provider node", taken, output.Size(q.Bytes))
}

// LimitText describes the current bandwidth limit, when it ends, and the schedule's time zone.
func LimitText(l *api.Limit) string {
	text := "bandwidth limit " + l.InForce
	if l.Shared {
		text = "shares the gateway's " + text
	}
	if l.Until.IsZero() {
		return text
	}
	return fmt.Sprintf("%s until %s (the schedule's time zone is %s)", text, output.Time(l.Until), l.Zone)
}

// LinkText describes what a gateway's link does, and its limit.
func LinkText(l api.Link) string {
	if l.Limit == nil {
		return l.Text()
	}
	return l.Text() + "; " + LimitText(l.Limit)
}

// showRetained prints how far back a group's recovery points reach.
func showRetained(p *output.Printer, k *api.Kept) {
	if k == nil || k.Oldest.IsZero() {
		return
	}
	p.Line("  points reach back to %s (%s)", output.Time(k.Oldest), humanize.Time(k.Oldest))
	if !k.JournalSince.IsZero() {
		p.Line("  the journal reaches back to %s (%s)", output.Time(k.JournalSince), humanize.Time(k.JournalSince))
	}
	if loss := k.JournalLoss; loss.Cause != "" {
		p.Line("  the journal is shorter than its rule: node %s removed a part at %s (%s)",
			loss.Node, output.Time(loss.Time), loss.Cause)
	}
	if k.LockDays > 0 {
		p.Line("  it has %s", k.LockText())
	}
	Advice(p, "  ", k.Note)
}
