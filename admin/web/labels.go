package web

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
)

// stateLabel is a short state with its severity: ok, busy, warn, bad or idle. Advice belongs in a
// banner.
type stateLabel struct {
	Mark string
	Text string
}

// groupLabel returns the state of a group.
func groupLabel(g api.Group) stateLabel {
	switch {
	case g.Health.State == api.HealthFailed:
		return stateLabel{"bad", "Failed"}
	case g.Deciding != "":
		text := sentence(g.Deciding) + " in progress"
		if p := g.DecidingProgress; p != nil && p.Total > 0 {
			text += fmt.Sprintf(", %d %% compared", 100*p.Done/p.Total)
		}
		return stateLabel{"busy", text}
	case g.Health.State == api.HealthStarting:
		return stateLabel{"busy", "Starting: " + g.Health.Reason}
	case g.Closed:
		return stateLabel{"warn", "Failing back: closed at both sites"}
	case g.Elsewhere != nil && g.Recovery.AtRisk() && g.Recovery.Degraded():
		return stateLabel{"bad", sentence(g.Elsewhere.Text())}
	case servedElsewhere(g):
		return stateLabel{"idle", "Moved: gateway " + g.Elsewhere.Holder + " serves its volumes"}
	case g.Elsewhere != nil:
		return stateLabel{"idle", sentence(g.Elsewhere.Text())}
	case g.Gateway != nil:
		return providerLabel(g)
	case len(g.Choices) > 0 || g.Replication == "blocked" || g.Replication == "fenced":
		return stateLabel{"bad", "Read-only: waiting for your decision"}
	case g.Replication == "stopped":
		return stateLabel{"bad", "Replication has stopped"}
	case g.Replication == "off":
		return stateLabel{"bad", "Not replicated"}
	case g.Log.NoSpace != "":
		return stateLabel{"bad", "The gateway's disk is full"}
	case g.Log.Waiting:
		return stateLabel{"bad", "Hosts are waiting: the write log is full"}
	case g.CutOff:
		return stateLabel{"bad", "No provider is reachable"}
	case g.Quota != nil && g.Quota.Full:
		return stateLabel{"bad", "At its quota: the provider accepts no new points"}
	case g.Error != "":
		return stateLabel{"warn", "Replication is interrupted; retrying"}
	case g.Rates.Overflow && !g.Recovery.AtRisk() && !inFirstCopy(g):
		return stateLabel{"warn", "Resyncing: the write log filled up"}
	}

	return protectionLabel(g)
}

// inFirstCopy reports whether g is a machine in its first copy, which overflows the log as a rule.
func inFirstCopy(g api.Group) bool {
	return g.Protection != nil && g.Protection.State == api.ProtectionFirstCopy
}

// protectionLabel returns the state of a group that is being replicated.
func protectionLabel(g api.Group) stateLabel {
	switch r := g.Recovery; {
	case g.StalledDisks > 0:
		return stateLabel{"bad", english.Plural(g.StalledDisks, "standby disk is", "standby disks are") + " not being updated"}
	case r.State == api.RecoveryUnprotected:
		return stateLabel{"bad", "Not protected"}
	case r.State == api.RecoveryStandbyMissing:
		return stateLabel{"bad", "A standby disk is missing"}
	case r.State == api.RecoveryBehind:
		return stateLabel{"warn", spanText(g.LagSeconds) + " behind; the limit is " + spanText(r.LagLimitSeconds)}
	case r.State == api.RecoveryFirstSync && len(r.Unsynced) > 0:
		return stateLabel{"warn", "First sync: partly protected"}
	case r.State == api.RecoveryFirstSync:
		return stateLabel{"warn", "First sync: not protected yet"}
	case g.Health.State == api.HealthDegraded:
		return stateLabel{"warn", "Degraded"}
	case g.Protection != nil:
		return machineLabel(g)
	case len(g.Volumes) == 0:
		return stateLabel{"ok", "No volumes yet"}
	case g.LagSeconds <= api.InStepSeconds:
		return stateLabel{"ok", "In sync"}
	case g.Gateway != nil:
		return stateLabel{"warn", spanText(g.LagSeconds) + " of lag at gateway " + g.Gateway.Name}
	case g.Rates.CatchUp > 0:
		return stateLabel{"busy", "Catching up, about " + spanText(g.Rates.CatchUp) + " left"}
	case g.Rates.CatchUp < 0 && g.Rates.DirtyingBytes > 0:
		return stateLabel{"warn", "The lag is growing: hosts write " + rateText(g.Rates.DirtyingBytes)}
	}

	return stateLabel{"busy", "Catching up"}
}

// diskLabel returns the state of a standby disk.
func diskLabel(d api.Disk) stateLabel {
	switch d.State {
	case "clean":
		if d.Behind {
			return stateLabel{"busy", "being updated"}
		}
		return stateLabel{"ok", "up to date"}
	case "checking":
		return stateLabel{"busy", "being read and compared"}
	case api.DiskUnknown:
		return stateLabel{"warn", "unknown"}
	case api.DiskConflict:
		return stateLabel{"bad", "changed by another program"}
	case "failed":
		return stateLabel{"bad", "failed"}
	}

	return stateLabel{"busy", "being updated"}
}

// standbyLabel returns the state of the best standby disk of a volume in g.
func standbyLabel(g groupView, v api.Volume) stateLabel {
	order, best := []string{"", "bad", "warn", "busy", "ok"}, stateLabel{}
	for _, d := range g.Disks {
		if l := diskLabel(d); d.VolumeID == v.ID && slices.Index(order, l.Mark) > slices.Index(order, best.Mark) {
			best = l
		}
	}

	switch {
	case best.Text != "":
		return best
	case g.Outage:
		return stateLabel{"warn", "unknown"}
	case g.Recovery.StandbyRequired && slices.Contains(g.Recovery.Lacking, v.Name):
		return stateLabel{"bad", "missing"}
	}

	return stateLabel{"idle", "none"}
}

// migrationText returns the state of a migration in words.
func migrationText(state string) string {
	switch state {
	case "following":
		return "waiting for the cutover"
	case "cutover":
		return "cutting over"
	case "fenced":
		return "cutover not finished"
	}
	return state
}

// lossLabel returns a loss in a few words. The time of the last contact is shown separately.
func lossLabel(l api.Loss) string {
	switch {
	case !l.Known:
		return "not known"
	case l.Seconds > 0:
		return "up to " + api.Age(math.Ceil(l.Seconds))
	}
	return "nothing"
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
