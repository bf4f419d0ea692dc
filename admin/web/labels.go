package web

import (
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// stateLabel is a state label with its severity: ok, busy, warn or bad.
type stateLabel struct {
	Mark string
	Text string
	Todo string // advice for the operator, or ""
}

// groupLabel returns the state of a group.
func groupLabel(g api.Group) stateLabel {
	switch {
	case g.Health.State == api.HealthFailed, g.Health.State == api.HealthStarting && g.Deciding == "":
		return healthLabel(g.Health)
	case g.Deciding != "":
		text := "A decision is being carried out: " + g.Deciding
		if p := g.DecidingProgress; p != nil && p.Total > 0 {
			text += fmt.Sprintf(", %d %% compared", 100*p.Done/p.Total)
		}
		return stateLabel{"busy", text, ""}
	case g.Elsewhere != nil:
		return elsewhereLabel(*g.Elsewhere)
	case g.Moved:
		return stateLabel{"ok", "Moved: its servers run elsewhere", "Now " + api.MovedAction + "."}
	case g.Gateway != nil:
		return providerLabel(g)
	case len(g.Choices) > 0 || g.Replication == "blocked":
		return stateLabel{"bad", "Waiting for you: this history and the cluster's have parted", "Compare both sides, then choose which is right with weir group restore or weir group overwrite."}
	case g.Replication == "fenced":
		return stateLabel{"bad", "Fenced: another gateway has this group", "Let hosts write there. To take the group back, use weir group takeover."}
	case g.Replication == "stopped":
		return stateLabel{"bad", "Replication has stopped", "Look at the log of the gateway; a restart begins again from the last point."}
	case g.Replication == "off":
		return stateLabel{"warn", "Not replicated: writes stay on this gateway only", "Start the gateway with --replication on and the addresses of providers."}
	case g.Log.NoSpace != "":
		return stateLabel{"bad", "The gateway's disk is full", "Make room on the disk under the data folder for: " + g.Log.NoSpace + "."}
	case g.Log.Waiting:
		return stateLabel{"bad", "Hosts wait: the write log is full", "Give the group a faster link, or a larger log."}
	case g.CutOff:
		return cutOffLabel(g)
	case g.Error != "":
		return stateLabel{"warn", "The providers can not be reached; writes are kept in the log", "It is tried again by itself. Look at the providers and at the network."}
	case g.Rates.Overflow:
		return stateLabel{"warn", "Resync: the log ran full, changed ranges are sent instead of epochs", "The last point stays usable. It ends by itself once the link keeps up."}
	case g.StalledDisks > 0:
		return stalledLabel(g)
	case g.Quota != nil && g.Quota.Full:
		return stateLabel{"bad", "At its quota: the provider takes no more points", "Raise it, delete points, or keep fewer."}
	case g.Health.State == api.HealthDegraded:
		return healthLabel(g.Health)
	}
	return replicationLabel(g)
}

// replicationLabel returns how well a replicating group keeps up.
func replicationLabel(g api.Group) stateLabel {
	switch waiting := g.Pending.Bytes + g.Pending.ActiveBytes; {
	case g.LagSeconds <= api.InStepSeconds && g.Committed.End == 0 && waiting == 0:
		return stateLabel{"ok", "Ready: nothing was written yet", ""}
	case g.LagSeconds <= 0 && waiting == 0:
		return stateLabel{"ok", "In step: the providers have every write", ""}
	case g.LagSeconds <= api.InStepSeconds:
		return stateLabel{"ok", "Following closely", ""}
	case g.Rates.CatchUp > 0:
		return stateLabel{"busy", "Catching up, about " + spanText(g.Rates.CatchUp) + " left", ""}
	case g.Rates.CatchUp < 0 && g.Rates.DirtyingBytes > 0:
		return stateLabel{"warn", "The lag grows: hosts write " + rateText(g.Rates.DirtyingBytes) + ", more than gets through",
			"A lower bandwidth of writes, a faster link or a more thorough sensitivity helps."}
	}
	return stateLabel{"busy", "Sending what waits; how long that takes is not known yet", ""}
}

// diskLabel returns the state of a standby disk.
func diskLabel(d api.Disk) stateLabel {
	switch d.State {
	case "clean":
		if d.Behind {
			return stateLabel{"busy", "shows a point, a newer one is on its way", ""}
		}
		return stateLabel{"ok", "shows the newest point", ""}
	case api.DiskUnknown:
		return stateLabel{"warn", "not known: the cluster does not answer", ""}
	case "conflict":
		return stateLabel{"bad", "was changed by somebody else", "Detach it and add it again with the policy resync or overwrite."}
	case "failed":
		return stateLabel{"bad", "failed", "Look at its place on the node, then detach it and add it again."}
	}
	return stateLabel{"busy", d.State, ""}
}

// healthLabel returns the state of the system.
func healthLabel(h api.Health) stateLabel {
	switch h.State {
	case api.HealthOK:
		return stateLabel{"ok", "All is well", ""}
	case api.HealthStarting:
		return stateLabel{"busy", "Starting: " + h.Reason, h.Action}
	case api.HealthDegraded:
		return stateLabel{"warn", h.Reason, h.Action}
	}
	return stateLabel{"bad", h.State + ": " + h.Reason, h.Action}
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
