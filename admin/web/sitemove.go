package web

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// siteMoves holds the steps of a move that a node can offer. It has no changing figures, so that a
// form is not replaced while it is filled in.
type siteMoves struct {
	Sources []moveSource
	Arrived []servedGroup // one for each home gateway
	Alone   []string      // the volumes that are at home here, and have no copy on another computer
	Admin   bool
}

// moveSource is a gateway at another site that has attached volumes or machines.
type moveSource struct {
	Console         gatewayLink
	Groups, Volumes []string
	Machines        []string
}

func (v *visit) siteMoves() siteMoves {
	if !v.atNode() {
		return siteMoves{}
	}

	moves := siteMoves{Admin: v.viewer.MayAdminister()}
	moves.Arrived = joinByHome(slices.DeleteFunc(v.servedGroups(), func(g servedGroup) bool { return g.Running }))

	list, _ := v.site.opt.Source.MachineList() // a daemon that has not started moves nothing
	for _, m := range list.Items {
		isListed := slices.ContainsFunc(moves.Arrived, func(g servedGroup) bool { return g.home == m.Home.Gateway })
		if m.Kind != "" && m.Away && m.Live.Planned && m.Protector != "" && !isListed {
			moves.Arrived = append(moves.Arrived, servedGroup{Failback: api.FailbackScope{Machine: m.Name}, home: m.Home.Gateway})
		}
	}

	byTitle := func(a, b api.Group) int { return cmp.Compare(a.Title(), b.Title()) }
	for _, g := range slices.SortedFunc(slices.Values(v.status.Groups), byTitle) {
		atHome := g.Awaited() && g.Home() == "" && g.Elsewhere == nil
		if !atHome {
			continue
		}

		atThisSite := slices.ContainsFunc(list.Hosts, func(h api.MachineHost) bool { return h.Gateway == g.Gateway.Name && h.Standby })
		isMachine := !g.Attached() || startsAsMachine(v.status, list, g.ID)
		switch {
		case g.Recovery.OneComputer:
			moves.Alone = append(moves.Alone, g.Volumes...)
		case !atThisSite:
			moves.addSource(v.gatewayLink(list, g.Gateway.Name), g, isMachine)
		}
	}

	return moves
}

func (m *siteMoves) addSource(gateway gatewayLink, g api.Group, isMachine bool) {
	i := slices.IndexFunc(m.Sources, func(s moveSource) bool { return s.Console.Name == gateway.Name })
	if i < 0 {
		i = len(m.Sources)
		m.Sources = append(m.Sources, moveSource{Console: gateway})
	}

	source := &m.Sources[i]
	source.Groups = append(source.Groups, g.Title())
	if isMachine {
		source.Machines = append(source.Machines, g.Title())
	} else {
		source.Volumes = append(source.Volumes, g.Volumes...)
	}
}
