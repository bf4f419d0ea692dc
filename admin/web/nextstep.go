package web

import (
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// nextSteps lists what an installation still lacks before it could recover a machine and report a
// problem.
type nextSteps struct {
	Gateway  string // at a provider node without groups: the address to which a gateway connects
	Machine  bool   // no machine is protected, and there is no volume
	Standby  string // a volume that could get the first standby disk
	Plan     bool   // there is no recovery plan
	Receiver bool   // alerts are sent nowhere

	AtProvider bool
}

func nextStepsOf(st api.Status, hasReceivers bool) (_ nextSteps, some bool) {
	if st.Outage != nil || st.Health.State != api.HealthOK {
		return nextSteps{}, false // the banner has the next step, and an empty list may only be unknown
	}

	provider := st.Role == api.RoleProvider
	n := nextSteps{AtProvider: provider}
	switch {
	case provider && len(st.Groups) == 0:
		n.Gateway = st.Addresses.Provider
		return n, true
	case provider && len(st.Volumes) == 0 && st.Situation != nil && st.Situation.Stage != api.SiteEmpty:
		return n, false
	case len(st.Volumes) == 0:
		n.Machine = !slices.ContainsFunc(st.Groups, func(g api.Group) bool { return g.Protection != nil })
		return n, n.Machine
	}

	for _, g := range st.Groups {
		if r := g.Recovery; len(st.Disks) == 0 && r.State == api.RecoveryPointsOnly && len(r.Lacking) > 0 && g.Standby.Mode != api.StandbyNone {
			n.Standby = r.Lacking[0]
			break
		}
	}

	n.Plan = provider && len(st.Plans) == 0 && st.Situation == nil // a situation leads to that step itself
	if st.Appliance {                                              // it has no hypervisor of its own, and serves volumes without a plan
		n.Plan = false
	}

	n.Receiver = !hasReceivers
	return n, n != nextSteps{AtProvider: provider}
}

// nextStepsCard is nextSteps with what its buttons need.
type nextStepsCard struct {
	nextSteps
	Sources []gatewayLink // at a node: the gateways of other sites
	Admin   bool
}

// nextSteps returns the card, and whether any step is left. The gateway of a standby appliance does
// not count as a connected one.
func (v *visit) nextSteps() (_ nextStepsCard, some bool) {
	steps, some := nextStepsOf(v.status, hasReceivers(v))
	card := nextStepsCard{nextSteps: steps, Admin: v.viewer.MayAdminister()}
	if len(v.servedGroups()) > 0 {
		card.Standby = "" // the standby disks may be in use as the volumes
		some = some && card.nextSteps != nextSteps{AtProvider: true}
	}

	if !v.atNode() || !steps.Machine {
		return card, some
	}

	list, _ := v.site.opt.Source.MachineList() // a daemon that has not started has no next step
	for _, host := range list.Hosts {
		if !host.Standby {
			card.Sources = append(card.Sources, v.gatewayLink(list, host.Gateway))
		}
	}

	if len(card.Sources) == 0 && v.status.Appliance {
		card.Gateway = v.status.Addresses.Provider
	}
	return card, some
}

// hasReceivers reports whether alerts are sent anywhere.
func hasReceivers(v *visit) bool {
	has, _ := cachedCall(v, "receivers", 10*time.Second, func() (bool, error) { return len(v.site.opt.Source.Alerts().Receivers) > 0, nil })
	return has
}
