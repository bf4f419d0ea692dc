package web

import "github.com/weirstor/weir/admin/api"

// machineView is a protected machine on the page of its group.
type machineView struct {
	api.Protection
	Word stateLabel
}

// lastDrill is the result of a group in the last drill of its recovery plan. Only provider nodes
// have the plans.
type lastDrill struct {
	Plan string // empty if the group is in no plan
	api.PlanGroup
}

func lastDrillOf(st api.Status, g api.Group) (d lastDrill) {
	d.Plan, d.PlanGroup = api.PlanOf(st.Plans, g.ID)
	return d
}

// machineLabel says whether the machine of a group is protected.
func machineLabel(g api.Group) stateLabel {
	switch p := g.Protection; {
	case p.State == api.ProtectionPromoted:
		return stateLabel{"idle", "Moved to its copy"}
	case p.State == api.ProtectionStopped:
		return stateLabel{"warn", "Not protected: stopped"}
	case p.Point == nil && !p.Failing():
		return stateLabel{"busy", "Not protected yet: " + p.StateText()}
	case p.Unprotected():
		return stateLabel{"bad", "Not protected: " + p.StateText()}
	case p.Failing(), p.State == api.ProtectionPaused:
		return stateLabel{"warn", "No new recovery points: " + p.StateText()}
	case p.State == api.ProtectionAtRisk, g.Recovery.Health().State != api.HealthOK:
		return stateLabel{"warn", "At risk"}
	case p.State == api.ProtectionComparing:
		return stateLabel{"busy", "Protected; " + p.StateText()}
	case p.State == api.ProtectionShutOff:
		return stateLabel{"ok", "Protected; " + p.StateText()}
	}

	return stateLabel{"ok", "Protected"}
}

// isCopied reports whether a protector writes the volumes of a group, so that hosts and operators
// cannot change them.
func isCopied(g api.Group) bool { return g.Protection != nil && !g.Protection.Ended() }
