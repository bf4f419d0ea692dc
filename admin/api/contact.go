package api

import (
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/shell"
)

// GatewayContact is what the provider cluster knows about the gateway of a group.
type GatewayContact struct {
	Name  string    `json:"name"`
	State string    `json:"state" enum:"heard,silent,stopped,moved,revoked,unknown" doc:"silent: not heard for 15 s; stopped: it said that it shuts down; moved: the group was cut over or failed over; revoked: none of its certificates counts; unknown: the cluster may have missed it"`
	Heard time.Time `json:"heard,omitzero" doc:"its latest call; absent: none is known"`

	UnheardSeconds  float64  `json:"unheard_seconds,omitempty" doc:"since that call"`
	LagSeconds      *float64 `json:"lag_seconds,omitempty" doc:"of the group at that call; absent: the gateway did not say"`
	PointAgeSeconds float64  `json:"point_age_seconds,omitempty" doc:"of the group's newest point"`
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

// currentFor is how long a gateway's last report counts as current. A gateway reports every second, or every four seconds while a
// node hangs.
const currentFor = 8 * time.Second

// Current reports whether the gateway has reported recently.
func (c GatewayContact) Current() bool {
	return c.State == GatewayHeard && c.UnheardSeconds < currentFor.Seconds()
}

// Text says when the gateway last made contact.
func (c GatewayContact) Text() string {
	who := "gateway " + c.Name
	switch {
	case c.Current():
		return who + " is in contact"
	case c.State == GatewayHeard:
		return fmt.Sprintf("%s was last heard %s ago", who, ageText(c.UnheardSeconds))
	case c.State == GatewayMoved:
		return "moved away from " + who
	case c.State == GatewayRevoked:
		return who + " was revoked"
	case c.State == GatewayStopped:
		return fmt.Sprintf("%s was stopped %s ago", who, ageText(c.UnheardSeconds))
	case c.State == GatewaySilent && c.Heard.IsZero():
		return who + " is silent"
	case c.State == GatewaySilent:
		return fmt.Sprintf("%s has been silent for %s", who, ageText(c.UnheardSeconds))
	case c.Heard.IsZero():
		return "not known whether " + who + " runs"
	}
	return fmt.Sprintf("not known whether %s runs: last heard %s ago", who, ageText(c.UnheardSeconds))
}

// FullName returns GATEWAY/NAME at a provider, which holds the groups of several gateways, and the plain name elsewhere.
func (g Group) FullName() string {
	if g.Gateway == nil || g.Gateway.Name == "" {
		return g.Name
	}
	return g.Gateway.Name + "/" + g.Name
}

// Awaited reports whether a provider expects contact from the group's gateway. It does if the group has data to fail over and has
// not moved, and the gateway has not been revoked.
func (g Group) Awaited() bool {
	c := g.Gateway
	return c != nil && c.Name != "" && c.State != GatewayMoved && c.State != GatewayRevoked && len(g.Volumes) > 0
}

// GatewayMissed reports whether the group's gateway is expected, but is unreachable or has been stopped for more than a day.
func (g Group) GatewayMissed() bool {
	c := g.Gateway
	return g.Awaited() && (c.State == GatewaySilent || c.State == GatewayStopped && c.UnheardSeconds > stoppedGrace.Seconds())
}

// ContactText says, for a group at a provider, when its gateway last made contact and which recovery point a failover would use.
func (g Group) ContactText() string {
	c := g.Gateway
	text := c.Text()
	if (c.State == GatewaySilent || c.State == GatewayStopped) && c.LagSeconds != nil && *c.LagSeconds > 0 {
		text += ", " + ageText(max(*c.LagSeconds, 1)) + " of lag then"
	}
	if g.Committed.Time.IsZero() {
		return text
	}
	return fmt.Sprintf("%s; newest point %d of %s, %s old", text, g.Committed.End, g.Committed.Time.Local().Format(time.DateTime), ageText(c.PointAgeSeconds))
}

// FailoverAction returns the advice for a missing gateway.
func (g Group) FailoverAction() string {
	return "look at the gateway and at the link; if its site is lost: weir failover " + shell.Word(g.FullName()) +
		"; if it is retired: weir cluster revoke " + shell.Word(g.Gateway.Name)
}

// ageText formats an age, rounded to seconds.
func ageText(seconds float64) string {
	return time.Duration(seconds * float64(time.Second)).Round(time.Second).String()
}
