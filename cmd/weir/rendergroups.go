package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
)

func showGroup(p *printer, g api.Group) {
	p.line("\ngroup %s: replication %s, point %d, lag %s", g.FullName(), g.Replication, g.Committed.End, groupLagText(g))
	if g.Gateway != nil {
		p.line("  %s", g.ContactText())
	} else {
		p.line("  waiting %d epochs (%s), log %s of %s", g.Pending.Epochs, waitingText(g), size(g.Log.UsedBytes), size(g.Log.BudgetBytes))
	}
	if g.Elsewhere != nil {
		p.line("  %s", g.Elsewhere.Text())
	}
	if text := catchingUp(g); text != "" {
		p.line("  %s", text)
	}
	if g.Limit != nil {
		p.line("  %s", limitText(g.Limit))
	}
	showKept(p, g.Kept)
	if g.Quota != nil && g.Quota.Bytes > 0 {
		p.line("  quota: %s", quotaText(*g.Quota))
	}
	if g.CutOff {
		p.line("  %s", g.ExposureText())
	} else if g.Bottleneck != "" {
		p.line("  lags because of %s: %s", g.Bottleneck, g.BottleneckText)
		p.line("  do: %s", g.BottleneckAction)
	}
	if g.Wire.HostBytes > 0 && g.Wire.SentBytes > 0 && !g.CutOff {
		p.line("  hosts wrote %s, the wire carried %s (%.1f : 1)", usize(g.Wire.HostBytes), usize(g.Wire.SentBytes),
			float64(g.Wire.HostBytes)/float64(g.Wire.SentBytes))
	}
	if g.Error != "" && !g.CutOff && g.Elsewhere == nil {
		p.line("  error: %s", g.Error)
	}
}

// catchingUp says how fast a group that lags comes nearer; "" when there is nothing to tell.
func catchingUp(g api.Group) string {
	r := g.Rates
	var out []string
	if r.Overflow {
		out = append(out, "overflow: the log ran full, the next point has everything since")
	}
	if r.DirtyingBytes >= 1 {
		out = append(out, fmt.Sprintf("hosts write %s/s", size(int64(r.DirtyingBytes))))
	}
	if r.DrainingBytes >= 1 && g.Pending.Bytes > 0 && !g.CutOff {
		out = append(out, fmt.Sprintf("up to %s/s can be committed", size(int64(r.DrainingBytes))))
	}
	if r.Throttle {
		out = append(out, "hosts are slowed down while it lags")
	}
	if g.Log.NoSpace != "" {
		out = append(out, "no room on the disk")
	}
	return strings.Join(out, ", ")
}

// groupLagText is the lag of a group, with what it does not cover.
func groupLagText(g api.Group) string {
	switch {
	case g.LagUnknown:
		return "not known"
	case g.StalledDisks > 0:
		return lag(g.LagSeconds) + " to the cluster, but " + english.Plural(g.StalledDisks, "disk does", "disks do") + " not follow"
	}
	return lag(g.LagSeconds)
}

// waitingText is how much of a group waits at its gateway. What has left the log in an overflow is not counted.
func waitingText(g api.Group) string {
	switch {
	case g.Gateway != nil:
		return "-"
	case g.Rates.Overflow:
		return "more than " + size(g.Pending.Bytes)
	}
	return size(g.Pending.Bytes)
}

func showDecidable(p *printer, g api.Group) {
	p.row("group", g.FullName(), g.ID)
	p.row("replication", g.Replication, g.Error)
	p.row("committed", g.Committed.End, g.Committed.Timeline)
	if g.Gateway != nil {
		p.row("contact", g.ContactText())
	} else {
		showMode(p, g.Mode)
	}
	if g.Quota != nil {
		p.row("quota", quotaText(*g.Quota))
	}
	if g.Kept != nil {
		p.row("points", "back to "+when(g.Kept.Oldest), g.Kept.LockText())
		if g.Kept.Note != "" {
			p.row("retention", g.Kept.Note)
		}
	}
	if g.Weight != 0 && g.Weight != api.WeightDefault {
		p.row("weight", g.Weight)
	}
	for _, x := range [][2]string{{"volumes", strings.Join(g.Volumes, ", ")}, {"migration", g.Migration}, {"failback", g.Failback}, {g.Health.State, g.Health.Reason}, {"do", g.Health.Action}} {
		if x[1] != "" {
			p.row(x[0], x[1])
		}
	}
	if len(g.Choices) > 0 {
		p.row("to decide", "weir group "+strings.Join(g.Choices, " | ")+api.GroupArgument(g.Name))
	}
	for _, b := range g.Branches {
		p.row("branch", when(b.At), b.Path, b.Reason)
	}
}

// showGlances writes a line that counts the groups, and their table.
func showGlances(p *printer, all []api.Glance) {
	if len(all) == 0 {
		p.line("no group yet; gateways bring theirs")
		return
	}
	count := map[api.Standing]int{}
	for _, g := range all {
		count[g.Standing]++
	}
	var sums []string
	for _, s := range api.Standings() {
		if count[s] > 0 {
			sums = append(sums, fmt.Sprintf("%s: %d", s, count[s]))
		}
	}
	p.line("%s; %s", english.Plural(len(all), "group", ""), strings.Join(sums, ", "))
	p.row("GROUP", "STATE", "LAG", "VOLUMES", "OLDEST", "WHY")
	for _, g := range all {
		late := lag(g.LagSeconds)
		if g.LagUnknown {
			late = "not known"
		}
		p.row(cmp.Or(g.FullName(), g.ID), g.Standing, late, len(g.Volumes), oldest(g.Kept), orDash(g.Why))
	}
}

// oldest is the age of the oldest point that a group's rule has kept.
func oldest(k *api.Kept) string {
	if k == nil || k.Oldest.IsZero() {
		return "-"
	}
	return strings.TrimSuffix(humanize.Time(k.Oldest), " ago")
}

func showMode(p *printer, m api.GroupMode) {
	policy := ""
	switch {
	case m.Degraded:
		policy = "DEGRADED: flushes are answered before they are committed"
	case m.Mode == api.ModeSync && m.DegradeAfter > 0:
		policy = fmt.Sprintf("a flush waits for its commit, %g s at most", m.DegradeAfter)
	case m.Mode == api.ModeSync:
		policy = "a flush waits for its commit"
	}
	p.row("mode", m.Mode, policy)
}

// quotaText says what a group has of what it may.
func quotaText(q api.Quota) string {
	taken := "its points take " + size(q.Held)
	if q.Held == 0 {
		taken = "what its points take is not counted yet"
	}
	switch {
	case q.Bytes == 0:
		return taken + " on each provider node, no quota"
	case q.Full:
		return fmt.Sprintf("AT ITS QUOTA: its points take %s on a provider node, %s are allowed; nothing more is taken in", size(q.Held), size(q.Bytes))
	}
	return fmt.Sprintf("%s of %s allowed on each provider node", taken, size(q.Bytes))
}

// limitText says which limit is in force, until when, and by which clock.
func limitText(l *api.Limit) string {
	text := "limit of the link " + l.InForce
	if l.Until.IsZero() {
		return text
	}
	return fmt.Sprintf("%s until %s (the schedule's time zone is %s)", text, when(l.Until), l.Zone)
}

// showKept says how far the points of a group reach back.
func showKept(p *printer, k *api.Kept) {
	if k == nil || k.Oldest.IsZero() {
		return
	}
	p.line("  points reach back to %s (%s)", when(k.Oldest), humanize.Time(k.Oldest))
	if k.LockDays > 0 {
		p.line("  it has %s", k.LockText())
	}
	if text, command, ok := strings.Cut(k.Note, ": "); ok { // a screen cuts long lines off
		p.line("  %s:", text)
		p.line("    %s", command)
	}
}
