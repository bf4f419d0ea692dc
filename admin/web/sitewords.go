package web

import (
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
)

// providerWord returns a group's state as a provider sees it. The group counts as up to date only while its gateway reports that.
func providerWord(g api.Group) word {
	c := g.Gateway
	contact := sentence(c.Text())
	switch {
	case g.GatewayMissed():
		return word{"bad", contact, "What hosts wrote after the newest point is not here."}
	case g.Error != "":
		return word{"bad", "This node can not take in the group's points", ""}
	case c.State == api.GatewayMoved:
		return word{"ok", contact, ""}
	case len(g.Volumes) == 0:
		return word{"ok", "No volume yet", contact + "."}
	case !c.Current():
		return word{"warn", contact, ""}
	case g.StalledDisks > 0:
		return stalledWord(g)
	case g.LagUnknown:
		return word{"busy", contact + ", and does not tell the lag of this group", ""}
	case g.LagSeconds > api.InStepSeconds:
		return word{"warn", spanText(g.LagSeconds) + " of lag at gateway " + c.Name, "The gateway's own page says why."}
	}
	return followWord(g)
}

func cutOffWord(g api.Group) word {
	return word{"bad", "No provider is reached: " + g.ExposureText(), ""}
}

func stalledWord(g api.Group) word {
	return word{"bad", english.Plural(g.StalledDisks, "standby disk does", "standby disks do") + " not follow", "The page Cluster says why."}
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
