package api

import (
	"cmp"
	"slices"
)

// Standing is a coarse state of a group, for lists of many groups.
type Standing string

// The values of Standing.
const (
	NeedsPerson Standing = "needs you"
	Moving      Standing = "moving" // a migration, failback, decision or volume move is in progress
	Lagging     Standing = "lags"
	InStep      Standing = "in step"
	MovedAway   Standing = "moved"
	Unused      Standing = "empty"
)

// Standings returns all values of Standing, the most urgent first.
func Standings() []Standing {
	return []Standing{NeedsPerson, Moving, Lagging, InStep, MovedAway, Unused}
}

// Label returns the words in which commands and pages show the standing. The values themselves are
// fixed by the metrics.
func (s Standing) Label() string {
	switch s {
	case NeedsPerson:
		return "needs attention"
	case Lagging:
		return "lagging"
	case InStep:
		return "in sync"
	}
	return string(s)
}

// InStepSeconds is the largest lag at which a group counts as up to date, unless its RPO is
// shorter.
const InStepSeconds = 5

// Glance is the one-row summary of a group.
type Glance struct {
	Group
	Standing Standing
	Why      string // the reason for the standing, or ""
	Bytes    int64  // total size of the volumes
	Disks    int    // standby disks
}

// Glances returns all groups, the most urgent first. Ties are sorted by name so that rows do not
// jump between refreshes.
func (s Status) Glances() []Glance {
	all, index := make([]Glance, len(s.Groups)), make(map[string]int, 2*len(s.Groups))
	for i, g := range s.Groups {
		all[i].Group, index[g.FullName()], index[g.ID] = g, i, i
	}

	disks, notes := map[string]int{}, make([]groupNotes, len(all))
	for _, d := range s.Disks {
		disks[d.VolumeID]++
	}

	for _, v := range s.Volumes {
		if i, ok := index[cmp.Or(v.GroupID, v.Group)]; ok {
			all[i].Bytes += v.Size
			all[i].Disks += disks[v.ID]
			if v.FirstSync != nil {
				notes[i].firstSync = "first sync of " + v.Name
			}
			if v.MovingTo != "" {
				notes[i].move = "volume " + v.Name + " is moving to group " + v.MovingTo
			}
		}
	}

	for _, a := range s.Alerts {
		if i, ok := index[a.Group]; ok && a.Group != "" && a.Level == "error" && !a.Clearing {
			notes[i].alert = a.Text
		}
	}

	for i := range all {
		all[i].Standing, all[i].Why = all[i].standing(notes[i])
		if p := all[i].Protection; p != nil && (p.Unprotected() || p.State == ProtectionFailing) && all[i].Standing != NeedsPerson {
			all[i].Standing, all[i].Why = NeedsPerson, cmp.Or(p.Reason, all[i].Why, "its machine is not protected")
		}
	}

	order := Standings()
	slices.SortStableFunc(all, func(a, b Glance) int {
		return cmp.Or(slices.Index(order, a.Standing)-slices.Index(order, b.Standing), cmp.Compare(a.FullName(), b.FullName()))
	})

	return all
}

// groupNotes collects the information about a group from its alerts and volumes.
type groupNotes struct{ alert, firstSync, move string }

func (g Group) standing(n groupNotes) (Standing, string) {
	// Check the expected reasons for a fence first: after a cutover or during a failback it is not
	// a fault.
	switch {
	case g.Health.State == HealthFailed:
		return NeedsPerson, g.Health.Reason
	case g.Recovery.Rule == RuleTwoCopies:
		return NeedsPerson, g.Recovery.Reason
	case g.Failback == FailbackFailed:
		return NeedsPerson, "its failback has failed"
	case g.Closed:
		return Moving, "failback: its volumes are closed at both sites"
	case g.Migration == "fenced":
		return NeedsPerson, "its cutover is not finished"
	case g.Failback != "":
		return Moving, "failback: " + g.Failback
	case g.Migration == "cutover":
		return Moving, "its cutover is running"
	case g.Health.State == HealthStarting:
		return Moving, g.Health.Reason
	case g.Elsewhere != nil && g.Recovery.AtRisk() && g.Recovery.Degraded():
		return NeedsPerson, g.Elsewhere.Text()
	case g.Elsewhere != nil && (g.Moved || g.Gateway != nil):
		return MovedAway, g.Elsewhere.detail()
	case g.Moved, g.Gateway != nil && g.Gateway.State == GatewayMoved:
		return MovedAway, ""
	case g.Gateway != nil && g.Gateway.Retired && g.Recovery.AtRisk():
		return NeedsPerson, g.Recovery.Reason
	case g.Gateway != nil && g.Gateway.Retired && len(g.Volumes) > 0:
		return MovedAway, g.Gateway.Text()
	}

	lags := cmp.Or(g.lagReason(), n.firstSync)
	switch fault := cmp.Or(g.fault(), n.alert); {
	case fault != "":
		return NeedsPerson, fault
	case g.Deciding != "":
		return Moving, g.Deciding + " in progress"
	case n.move != "":
		return Moving, n.move
	case g.Migration == "following":
		return Moving, "migration started: " + cmp.Or(lags, "waiting for the cutover")
	case len(g.Volumes) == 0:
		return Unused, ""
	case lags != "":
		return Lagging, lags
	}

	return InStep, ""
}

// fault describes a problem that needs an operator.
func (g Group) fault() string {
	switch {
	case g.GatewayMissed():
		return g.Gateway.Text()
	case len(g.Choices) > 0, g.Replication != "on" && len(g.Volumes) > 0:
		return cmp.Or(g.Health.Reason, g.Error, "replication is "+g.Replication)
	case g.StalledDisks > 0:
		return "a standby disk is not being updated"
	case g.Quota != nil && g.Quota.Full:
		return "it has reached its quota"
	case g.Health.State == HealthDegraded && (!g.CutOff || g.Log.Waiting || g.Log.NoSpace != ""):
		return g.Health.Reason
	case g.Recovery.State == RecoveryStandbyMissing, g.Recovery.State == RecoveryUnprotected && !g.CutOff:
		return g.Recovery.Reason
	case g.Recovery.Health().Rule != g.Recovery.Rule: // a risk of the machine, which the recovery state does not express
		return g.Recovery.Health().Reason
	case g.Gateway != nil:
		return g.Error
	}

	return ""
}

// lagReason says why the group is not known to be up to date.
func (g Group) lagReason() string {
	switch {
	case g.CutOff:
		return "no provider is reachable"
	case g.Gateway != nil && !g.Gateway.Current():
		return g.Gateway.Text()
	case g.LagUnknown:
		return "its lag is not known"
	case g.Recovery.AtRisk():
		return g.Recovery.Reason
	case g.ObjectiveSeconds > 0 && g.LagSeconds > g.ObjectiveSeconds:
		return "behind its RPO of " + Age(g.ObjectiveSeconds)
	case g.Protection != nil && g.Protection.State != ProtectionActive:
		return g.Protection.Reason
	case g.LagSeconds > InStepSeconds && g.Protection == nil && g.RoundSeconds == 0: // a machine's copy lags by up to its interval
		return cmp.Or(g.BottleneckText, g.Error, "writes are waiting to be sent")
	}

	return cmp.Or(g.Error, g.BottleneckText)
}
