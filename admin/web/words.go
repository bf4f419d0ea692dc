package web

import (
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// word is a state label with its severity: ok, busy, warn or bad.
type word struct {
	Mark string
	Text string
	Todo string // advice for the operator, or ""
}

// groupWord returns the state of a group.
func groupWord(g api.Group) word {
	switch {
	case g.Health.State == api.HealthFailed, g.Health.State == api.HealthStarting && g.Deciding == "":
		return healthWord(g.Health)
	case g.Deciding != "":
		text := "A decision is being carried out: " + g.Deciding
		if p := g.DecidingProgress; p != nil && p.Total > 0 {
			text += fmt.Sprintf(", %d %% compared", 100*p.Done/p.Total)
		}
		return word{"busy", text, ""}
	case g.Elsewhere != nil:
		return elsewhereWord(*g.Elsewhere)
	case g.Moved:
		return word{"ok", "Moved: its servers run elsewhere", "Now " + api.MovedAction + "."}
	case g.Gateway != nil:
		return providerWord(g)
	case len(g.Choices) > 0 || g.Replication == "blocked":
		return word{"bad", "Waiting for you: this history and the cluster's have parted", "Compare both sides, then choose which is right with weir group restore or weir group overwrite."}
	case g.Replication == "fenced":
		return word{"bad", "Fenced: another gateway has this group", "Let hosts write there. To take the group back, use weir group takeover."}
	case g.Replication == "stopped":
		return word{"bad", "Replication has stopped", "Look at the log of the gateway; a restart begins again from the last point."}
	case g.Replication == "off":
		return word{"warn", "Not replicated: writes stay on this gateway only", "Start the gateway with --replication on and the addresses of providers."}
	case g.Log.NoSpace != "":
		return word{"bad", "The gateway's disk is full", "Make room on the disk under the data folder for: " + g.Log.NoSpace + "."}
	case g.Log.Waiting:
		return word{"bad", "Hosts wait: the write log is full", "Give the group a faster link, or a larger log."}
	case g.CutOff:
		return cutOffWord(g)
	case g.Error != "":
		return word{"warn", "The providers can not be reached; writes are kept in the log", "It is tried again by itself. Look at the providers and at the network."}
	case g.Rates.Overflow:
		return word{"warn", "Resync: the log ran full, changed ranges are sent instead of epochs", "The last point stays usable. It ends by itself once the link keeps up."}
	case g.StalledDisks > 0:
		return stalledWord(g)
	case g.Quota != nil && g.Quota.Full:
		return word{"bad", "At its quota: the provider takes no more points", "Raise it, delete points, or keep fewer."}
	case g.Health.State == api.HealthDegraded:
		return healthWord(g.Health)
	}
	return followWord(g)
}

// followWord returns how well a replicating group keeps up.
func followWord(g api.Group) word {
	switch waiting := g.Pending.Bytes + g.Pending.ActiveBytes; {
	case g.LagSeconds <= api.InStepSeconds && g.Committed.End == 0 && waiting == 0:
		return word{"ok", "Ready: nothing was written yet", ""}
	case g.LagSeconds <= 0 && waiting == 0:
		return word{"ok", "In step: the providers have every write", ""}
	case g.LagSeconds <= api.InStepSeconds:
		return word{"ok", "Following closely", ""}
	case g.Rates.CatchUp > 0:
		return word{"busy", "Catching up, about " + spanText(g.Rates.CatchUp) + " left", ""}
	case g.Rates.CatchUp < 0 && g.Rates.DirtyingBytes > 0:
		return word{"warn", "The lag grows: hosts write " + rateText(g.Rates.DirtyingBytes) + ", more than gets through",
			"A lower bandwidth of writes, a faster link or a more thorough sensitivity helps."}
	}
	return word{"busy", "Sending what waits; how long that takes is not known yet", ""}
}

// diskWord returns the state of a standby disk.
func diskWord(d api.Disk) word {
	switch d.State {
	case "clean":
		if d.Behind {
			return word{"busy", "shows a point, a newer one is on its way", ""}
		}
		return word{"ok", "shows the newest point", ""}
	case api.DiskUnknown:
		return word{"warn", "not known: the cluster does not answer", ""}
	case "conflict":
		return word{"bad", "was changed by somebody else", "Detach it and add it again with the policy resync or overwrite."}
	case "failed":
		return word{"bad", "failed", "Look at its place on the node, then detach it and add it again."}
	}
	return word{"busy", d.State, ""}
}

// healthWord returns the state of the system.
func healthWord(h api.Health) word {
	switch h.State {
	case api.HealthOK:
		return word{"ok", "All is well", ""}
	case api.HealthStarting:
		return word{"busy", "Starting: " + h.Reason, h.Action}
	case api.HealthDegraded:
		return word{"warn", h.Reason, h.Action}
	}
	return word{"bad", h.State + ": " + h.Reason, h.Action}
}

// spanText formats a duration.
func spanText(sec float64) string {
	d := time.Duration(sec * float64(time.Second))
	switch {
	case sec < 10:
		return fmt.Sprintf("%.1f s", sec)
	case sec < 120:
		return fmt.Sprintf("%.0f s", sec)
	case sec < 2*3600:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case sec < 48*3600:
		return fmt.Sprintf("%.0f h", d.Hours())
	case sec < 3650*24*3600:
		return fmt.Sprintf("%.0f days", d.Hours()/24)
	}
	return "years"
}
