package monitor

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/rules"
	"github.com/weirstor/weir/appliance/monitor/alerts"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// These limits keep a host's record within its size, and a compromised host from flooding the node.
const (
	hostAlertsMax = 32
	hostSpacesMax = 16
	hostNameMax   = 150 // bytes of a subject or a path
	hostTextMax   = 400

	hostFiguresEvery = 15 * time.Minute // each update is a Raft entry
)

// isRelayed reports whether the nodes learn of a rule's alerts from the daemon that raises them.
// They observe the others themselves.
func isRelayed(r rules.Rule, fromNode bool) bool {
	switch r.Name {
	case "", api.RuleLag, api.RuleProviders, api.RulePlanNotReady, api.RuleDrillFailed, api.RuleDrillOverdue:
		return false
	}
	return !r.NeedsCluster && !(fromNode && r.Judged)
}

// isLocal reports whether only this daemon can observe a.
func isLocal(a *alerts.Alert, role api.Role) bool {
	return a.Host == "" && isRelayed(a.Rule.Rule, role == api.RoleProvider)
}

// relayedSubject returns the subject of a host's alert at a node. That of a group equals the node's
// own, so that the two alerts merge.
func relayedSubject(host, rule, subject string) string {
	if rules.Named(rule).Subject == rules.Group {
		return host + "/" + subject
	}
	return host + ":" + subject
}

// hostAlerts returns the alerts for the host's record. If there are too many, it omits those of the
// most frequent rule.
func hostAlerts(all []alerts.Alert, role api.Role) (out []*rpc.HostAlert) {
	count := map[string]int{}
	for _, a := range all {
		if a.Active() && a.Told && !a.Held && isLocal(&a, role) {
			count[a.Rule.Name]++
			out = append(out, &rpc.HostAlert{
				Rule:     a.Rule.Name,
				Subject:  plainLine(a.Subject, hostNameMax),
				Text:     plainLine(a.Text, hostTextMax),
				Value:    a.Value,
				Limit:    a.Rule.Limit,
				Failback: plainLine(a.Failback, hostNameMax),
			})
		}
	}

	slices.SortFunc(out, func(a, b *rpc.HostAlert) int {
		return cmp.Or(count[a.Rule]-count[b.Rule], strings.Compare(a.Rule, b.Rule), strings.Compare(a.Subject, b.Subject))
	})

	if kept := hostAlertsMax - 1; len(out) > hostAlertsMax {
		out = append(out[:kept], &rpc.HostAlert{
			Rule:    api.RuleHealth,
			Subject: "other alerts",
			Value:   1,
			Text:    fmt.Sprintf("%d more alerts are firing", len(out)-kept),
		})
	}

	return out
}

// currentHostAlerts returns the alerts for the host's record. They are not known before the first
// evaluation, because the saved state also has alerts whose cause ended shortly before the daemon
// stopped.
func (a *Alerter) currentHostAlerts() (current []*rpc.HostAlert, known bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.facts == nil {
		return nil, false
	}
	return hostAlerts(a.mu.engine.Alerts(), a.proc.Role), true
}

// hostPublisher writes this daemon's report into the record of its host.
type hostPublisher struct {
	*Alerter
	last *rpc.HostReport // without its figures
	at   time.Time
}

func (p *hostPublisher) publish(ctx context.Context) {
	if seen, _, _ := p.overview.cluster.Latest(); seen.GetLeader() == "" {
		return
	}

	current, known := p.currentHostAlerts()
	if !known {
		return
	}

	role, report := rights.Gateway, &rpc.HostReport{Alerts: current}
	if !p.proc.HasGateway() {
		role, report.Mailboxes = rights.Node, p.Sender.Mailboxes()
		for _, s := range p.Sender.Outbox.Sent() {
			report.Sent = append(report.Sent, &rpc.SentMail{Topic: s.Topic, State: s.State, Time: s.At.UnixNano()})
		}
	}

	outline := proto.CloneOf(report)
	for _, a := range outline.Alerts {
		a.Text, a.Value = "", 0
	}

	spaces := p.overview.space.LongTerm()
	for _, s := range spaces[:min(len(spaces), hostSpacesMax)] {
		outline.Space = append(outline.Space, &rpc.HostSpace{Path: s.Path})
		report.Space = append(report.Space, &rpc.HostSpace{
			Path:         plainLine(s.Path, hostNameMax),
			Uses:         strings.Join(s.Uses, ","),
			Size:         s.SizeBytes,
			Free:         s.FreeBytes,
			Reserve:      s.ReserveBytes,
			GrowthPerDay: uint64(s.GrowthBytes * secondsPerDay),
		})
	}

	if proto.Equal(outline, p.last) && time.Since(p.at) < hostFiguresEvery {
		return
	}

	_, err := p.overview.cluster.ChangeHost(ctx, role, p.proc.CertName, func(h *rpc.HostRecord) error {
		h.Report = report
		return nil
	})
	if err != nil {
		p.proc.Log.Debug("cannot report the alerts to the cluster", "err", err)
		return
	}

	p.last, p.at = outline, time.Now()
}

// otherHosts returns the records of the other members of the cluster, and of the gateways that have
// not been revoked.
func otherHosts(seen *rpc.StatusReply, self string) []*rpc.HostRecord {
	return slices.DeleteFunc(slices.Clone(seen.GetHosts()), func(h *rpc.HostRecord) bool {
		if h.GetRole() == rights.Node {
			return h.GetName() == self || nodeNamed(seen, h.GetName()) == nil
		}
		return slices.ContainsFunc(seen.GetGroups(), func(g *rpc.GroupStatus) bool {
			return g.GetGatewayName() == h.GetName() && g.GetContact().GetState() == api.GatewayRevoked
		})
	})
}

func nodeNamed(seen *rpc.StatusReply, name string) *rpc.NodeStatus {
	for _, n := range seen.GetNodes() {
		if n.GetName() == name {
			return n
		}
	}
	return nil
}

// relayedAlerts returns the alerts of other hosts. A source host is not trusted, so its advice,
// which has commands, is not passed on.
func relayedAlerts(hosts []*rpc.HostRecord) (out []alerts.Relayed) {
	for _, h := range hosts {
		list, where := h.GetReport().GetAlerts(), h.GetRole()+" "+h.GetName()
		for _, a := range list[:min(len(list), hostAlertsMax)] {
			if sum := a.GetValue() + a.GetLimit(); math.IsNaN(sum) || math.IsInf(sum, 0) || !isRelayed(rules.Named(a.GetRule()), h.GetRole() == rights.Node) {
				continue
			}

			out = append(out, alerts.Relayed{
				Host:  h.GetName(),
				Limit: a.GetLimit(),
				Observation: alerts.Observation{
					Rule:     a.GetRule(),
					Value:    a.GetValue(),
					Subject:  relayedSubject(h.GetName(), a.GetRule(), plainLine(a.GetSubject(), hostNameMax)),
					Failback: plainLine(a.GetFailback(), hostNameMax),
					Text:     where + " reports: " + plainLine(a.GetText(), hostTextMax),
					Action:   api.Step("to see what to do, run on "+where, "weir alert list"),
				},
			})
		}
	}

	return out
}

// mailPeers describes the other nodes, which take turns in the order of their names.
func mailPeers(seen *rpc.StatusReply, self string) (out []alerts.Peer) {
	for _, h := range seen.GetHosts() {
		if h.GetRole() != rights.Node || h.GetName() == self {
			continue
		}

		p := alerts.Peer{Before: h.GetName() < self && nodeNamed(seen, h.GetName()).GetReachable(), Mailboxes: h.GetReport().GetMailboxes()}
		for _, s := range h.GetReport().GetSent() {
			p.Sent = append(p.Sent, alerts.SentMail{
				Topic: s.GetTopic(),
				State: s.GetState(),
				At:    time.Unix(0, s.GetTime()),
			})
		}

		out = append(out, p)
	}

	return out
}

// plainLine shortens text to a number of bytes, and replaces its control characters.
func plainLine(text string, bytes int) string {
	text = shell.OneLine(text)
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text[:min(len(text), bytes)], ""))
}
