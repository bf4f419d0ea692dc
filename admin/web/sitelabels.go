package web

import (
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
)

// providerLabel returns a group's state as a provider sees it. The group counts as up to date only while its gateway reports that.
func providerLabel(g api.Group) stateLabel {
	c := g.Gateway
	contact := sentence(c.Text())
	switch {
	case g.GatewayMissed():
		return stateLabel{"bad", contact, "What hosts wrote after the newest point is not here."}
	case g.Error != "":
		return stateLabel{"bad", "This node can not take in the group's points", ""}
	case c.State == api.GatewayMoved:
		return stateLabel{"ok", contact, ""}
	case len(g.Volumes) == 0:
		return stateLabel{"ok", "No volume yet", contact + "."}
	case !c.Current():
		return stateLabel{"warn", contact, ""}
	case g.StalledDisks > 0:
		return stalledLabel(g)
	case g.LagUnknown:
		return stateLabel{"busy", contact + ", and does not tell the lag of this group", ""}
	case g.LagSeconds > api.InStepSeconds:
		return stateLabel{"warn", spanText(g.LagSeconds) + " of lag at gateway " + c.Name, "The gateway's own page says why."}
	}
	return replicationLabel(g)
}

func cutOffLabel(g api.Group) stateLabel {
	return stateLabel{"bad", "No provider is reached: " + g.ExposureText(), ""}
}

func stalledLabel(g api.Group) stateLabel {
	return stateLabel{"bad", english.Plural(g.StalledDisks, "standby disk does", "standby disks do") + " not follow", "The page Cluster says why."}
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
