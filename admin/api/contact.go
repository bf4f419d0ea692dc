package api

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/target/shell"
)

// GatewayContact is what the provider cluster knows about the gateway of a group.
type GatewayContact struct {
	Name  string    `json:"name"`
	State string    `json:"state" enum:"heard,silent,stopped,moved,revoked,unknown" doc:"silent: no contact for 15 s; stopped: it said that it shuts down; moved: the group was cut over or failed over; revoked: none of its certificates counts; unknown: the cluster may have missed it"`
	Heard time.Time `json:"heard,omitzero" doc:"its latest call; absent: none is known"`

	UnheardSeconds  float64  `json:"unheard_seconds,omitempty" doc:"since that call"`
	LagSeconds      *float64 `json:"lag_seconds,omitempty" doc:"the group's lag at that call; absent: the gateway did not report it"`
	PointAgeSeconds float64  `json:"point_age_seconds,omitempty" doc:"age of the group's newest point"`
	Retired         bool     `json:"retired,omitempty" doc:"the gateway no longer has the group, whose recovery points remain"`

	Home string `json:"home,omitempty" doc:"GATEWAY/GROUP at the group's home, while this gateway serves its volumes at the standby site"`
}

// The values of GatewayContact.State.
const (
	GatewayHeard   = "heard"
	GatewaySilent  = "silent"
	GatewayStopped = "stopped"
	GatewayMoved   = "moved"
	GatewayRevoked = "revoked"
	GatewayUnknown = "unknown"
)

// stoppedGrace is how long a gateway may stay stopped before it counts as missing.
const stoppedGrace = 24 * time.Hour

// currentFor is how long a gateway's last report counts as current. A gateway reports every second,
// or every four seconds while a node hangs.
const currentFor = 8 * time.Second

// Current reports whether the gateway has reported recently.
func (c GatewayContact) Current() bool {
	return c.State == GatewayHeard && c.UnheardSeconds < currentFor.Seconds()
}

// onlineSeconds is the age of its last contact up to which a gateway counts as online.
const onlineSeconds = 15

// Online reports whether the gateway is running and reachable. Unlike Current, it also applies to a
// group that has left the gateway.
func (c GatewayContact) Online() bool {
	return c.State != GatewayStopped && !c.Heard.IsZero() && c.UnheardSeconds < onlineSeconds
}

// Text says when the gateway last made contact.
func (c GatewayContact) Text() string {
	who := "gateway " + c.Name
	switch {
	case c.Retired:
		return who + " no longer replicates the group"
	case c.Current():
		return who + " is online"
	case c.State == GatewayHeard:
		return fmt.Sprintf("%s was last online %s ago", who, Age(c.UnheardSeconds))
	case c.State == GatewayMoved:
		return "moved away from " + who
	case c.State == GatewayRevoked:
		return who + " was revoked"
	case c.State == GatewayStopped:
		return fmt.Sprintf("%s was stopped %s ago", who, Age(c.UnheardSeconds))
	case c.State == GatewaySilent && c.Heard.IsZero():
		return who + " is unreachable"
	case c.State == GatewaySilent:
		return fmt.Sprintf("%s has been unreachable for %s", who, Age(c.UnheardSeconds))
	case c.Heard.IsZero():
		return "it is not known whether " + who + " is running"
	}

	return fmt.Sprintf("it is not known whether %s is running: it was last online %s ago", who, Age(c.UnheardSeconds))
}

// FullName returns GATEWAY/NAME at a provider, which holds the groups of several gateways, and the
// plain name elsewhere.
func (g Group) FullName() string {
	if g.Gateway == nil || g.Gateway.Name == "" {
		return g.Name
	}
	return g.Gateway.Name + "/" + g.Name
}

// Awaited reports whether a provider expects contact from the group's gateway. It does if the group
// has data to fail over and has neither moved nor been retired, and the gateway has not been
// revoked.
func (g Group) Awaited() bool {
	c := g.Gateway
	return c != nil && c.Name != "" && c.State != GatewayMoved && c.State != GatewayRevoked && !c.Retired && len(g.Volumes) > 0
}

// GatewayMissed reports whether the group's gateway is expected, but is unreachable or has been
// stopped for more than a day.
func (g Group) GatewayMissed() bool {
	c := g.Gateway
	return g.Awaited() && (c.State == GatewaySilent || c.State == GatewayStopped && c.UnheardSeconds > stoppedGrace.Seconds())
}

// ContactText says, for a group at a provider, when its gateway last made contact and which
// recovery point a failover would use.
func (g Group) ContactText() string {
	c := g.Gateway
	text := c.Text()
	if g.Committed.Time.IsZero() {
		return text
	}
	return fmt.Sprintf("%s; newest point taken %s (%s ago)", text, TimeText(g.Committed.Time), Age(c.PointAgeSeconds))
}

// FailoverAction returns the advice for a group's missing gateway. It covers all groups of that
// gateway.
func (g Group) FailoverAction() string { return MissedGateway{g}.Action(nil) }

// MissedGateway is a gateway that a provider expects but cannot reach, with the groups that depend
// on it.
type MissedGateway []Group

// MissedGateways returns the missing gateways of groups, in the order of their first group.
func MissedGateways(groups []Group) (out []MissedGateway) {
	index := map[string]int{}
	for _, g := range groups {
		if !g.GatewayMissed() {
			continue
		}
		i, known := index[g.Gateway.Name]
		if !known {
			i, index[g.Gateway.Name], out = len(out), len(out), append(out, nil)
		}
		out[i] = append(out[i], g)
	}

	return out
}

// Text says since when the gateway is missing, and which groups are affected.
func (m MissedGateway) Text() string {
	if g := m[0]; len(m) == 1 {
		return fmt.Sprintf("%s; a failover of group %s would lose %s", g.Gateway.Text(), g.Title(), g.Recovery.Loss.Text())
	}
	names := make([]string, len(m))
	for i, g := range m {
		names[i] = cmp.Or(g.Home(), g.Name)
	}
	return fmt.Sprintf("%s; its %d groups are not being replicated: %s", m[0].Gateway.Text(), len(m), ShortList(slices.Sorted(slices.Values(names)), 8))
}

// Action returns the advice for the missing gateway. It offers those of the plans that contain one
// of its groups.
func (m MissedGateway) Action(plans []PlanSummary) string {
	commands := FailoverCommands(plans, m)
	steps, text := []string{"check the gateway and the link"}, "if its site is lost, see what each group would lose, then fail over"
	if len(commands) > 0 {
		steps = append(steps, Step("if its site is lost, fail over its recovery plans, which starts their machines", commands...))
		text = "or see what each group would lose, then fail over without starting machines"
	}

	if slices.ContainsFunc(m, func(g Group) bool {
		plan, _ := PlanOf(plans, g.ID)
		return g.Attached() && g.Home() == "" && plan == ""
	}) {
		steps = append(steps, Step("if its site is lost, serve its attached volumes at the standby site", ServeCommand(m[0].Gateway.Name)))
		text = "or see what each group would lose, then fail over to plain disks"
	}

	quoted := shell.Word(m[0].Gateway.Name)
	return Steps(append(steps, Step(text, "weir failover "+quoted+" --dry-run", "weir failover "+quoted),
		Step("if the gateway is retired", "weir cluster revoke "+quoted))...)
}

// FailoverCommands returns a command for each plan that has one of the lost groups. It leaves the
// machines of other hosts alone.
func FailoverCommands(plans []PlanSummary, lost []Group) (commands []string) {
	for _, p := range plans {
		var hosts []string
		for _, g := range p.Groups {
			if slices.ContainsFunc(lost, func(l Group) bool { return l.ID == g.ID }) && !slices.Contains(hosts, g.Host) {
				hosts = append(hosts, g.Host)
			}
		}
		if len(hosts) > 0 {
			commands = append(commands, p.FailoverCommand(hosts...))
		}
	}

	return commands
}

// ContactLabel returns the standard term for a value of GatewayContact.State.
func ContactLabel(state string) string {
	switch state {
	case GatewayHeard:
		return "online"
	case GatewaySilent:
		return "unreachable"
	}
	return state
}

// Age formats an age in seconds for a message, for example "1m10s".
func Age(seconds float64) string {
	return time.Duration(seconds * float64(time.Second)).Round(time.Second).String()
}
