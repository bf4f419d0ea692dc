package web

import (
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// providerLabel returns a group's state as a provider sees it. The group counts as up to date only
// while its gateway reports that.
func providerLabel(g api.Group) stateLabel {
	c := g.Gateway
	contact := sentence(c.Text())
	switch {
	case g.GatewayMissed(), c.Retired && g.Recovery.AtRisk():
		return stateLabel{"bad", contact}
	case g.Error != "":
		return stateLabel{"bad", "This node cannot ingest the group's points"}
	case len(g.Volumes) == 0:
		return stateLabel{"ok", "No volumes yet"}
	case !g.Awaited():
		return stateLabel{"idle", contact}
	case g.Quota != nil && g.Quota.Full:
		return stateLabel{"bad", "At its quota: no new points are accepted"}
	case g.Recovery.AtRisk():
	case !c.Current():
		return stateLabel{"warn", contact}
	case g.LagUnknown:
		return stateLabel{"busy", contact + ", but does not report this group's lag"}
	}

	return protectionLabel(g)
}

// groupLagText is the lag of a group, where that is known.
func groupLagText(g api.Group) string {
	if g.LagUnknown {
		return "not known"
	}
	return lagText(g.LagSeconds)
}

// sentence capitalizes one of Weir's own messages.
func sentence(s string) string { return strings.ToUpper(s[:1]) + s[1:] }
