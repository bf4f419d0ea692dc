package web

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/recipe"
	"github.com/weirstor/weir/target/shell"
)

// gatewayFailover is a gateway on the failover page.
type gatewayFailover struct {
	Name, Contact string
	ID            string // for the page's elements
	Groups        []failoverView
	Open          []failoverView // those that can still be failed over
	ToServe       []failoverView // the groups of attached volumes that no gateway of this site serves yet
	CutOver       []failoverView // those that were cut over, and that no gateway serves yet
	Served        []failoverView // those that this gateway serves for another one
	ServeForced   bool           // one of those needs force
	NeedsForce    bool
	Admin         bool
	NoServer      bool // no gateway of this site could serve volumes
}

// HasChoice reports whether the form can fail over any group. The others need a new disk first.
func (g gatewayFailover) HasChoice() bool {
	return slices.ContainsFunc(g.Open, func(f failoverView) bool { return len(f.Blocking()) == 0 })
}

// HostAdvice precedes the steps for the hosts of the served groups.
func (gatewayFailover) HostAdvice() string { return api.DetachFirstAdvice }

// Recipes returns the steps for the hosts of all served groups.
func (g gatewayFailover) Recipes() []recipe.Recipe {
	var groups []api.Served
	for _, f := range g.Served {
		groups = append(groups, *f.Served)
	}
	return recipe.All(recipe.Replace, recipe.OfServed(groups...))
}

// Working returns the served groups whose gateway can be asked for the steps without a failover.
func (g gatewayFailover) Working() []failoverView {
	return slices.DeleteFunc(slices.Clone(g.Served), func(f failoverView) bool { return !f.NeedsForce() })
}

// LacksSteps reports whether the node has yet to ask the gateway about a served group.
func (g gatewayFailover) LacksSteps() bool {
	return slices.ContainsFunc(g.Served, func(f failoverView) bool { return len(f.Served.Volumes) == 0 })
}

// failoverView is a group on the failover page.
type failoverView struct {
	api.Failover
	Volumes  []string
	Console  gatewayLink // of the gateway that serves it
	Servable bool        // it was cut over, and a gateway of this site can serve its disks
}

// Title returns the name of the group, as api.Group.Title does.
func (f failoverView) Title() string {
	if f.Served != nil {
		return f.Served.Home
	}
	return f.Name
}

// Advice returns the steps that follow a failover to plain disks.
func (f failoverView) Advice() string { return api.ArrivalAdvice(f.Arrival()) }

// WithNewDisks returns the command that writes the missing disks and fails over.
func (f failoverView) WithNewDisks() string {
	words := []string{"weir", "failover", f.Name}
	for _, v := range f.Blocking() {
		words = append(words, "--disk", v+"=/var/lib/images/"+v+".img")
	}
	return shell.Join(words...)
}

// failoverDiskParts returns two parts for each gateway. The second has no changing figures, so that
// its form is replaced only when the choices change.
func failoverDiskParts(ctx context.Context, v *visit) (parts []part, _ error) {
	list, err := cachedCall(v, "failovers", time.Second, func() ([]api.Failover, error) { return v.site.opt.Source.Failovers(ctx) })
	switch {
	case err != nil:
		return []part{{"problem", "problem", api.ProblemOf(err)}}, nil
	case len(list) == 0:
		return []part{{"empty", "nofailovers", nil}}, nil
	}

	machines, _ := v.site.opt.Source.MachineList() // without it, the addresses of the gateways are not known
	views := make([]failoverView, len(list))
	for i, f := range list {
		views[i] = failoverView{Failover: f, Volumes: v.volumesOf(f.ID)}
		if g, _ := v.status.Group(f.ID); g.Elsewhere != nil { // an unknown group is not offered
			views[i].Servable = f.State == api.FailoverMoved && !f.Retired && g.Elsewhere.Servable()
		}
		if f.Served != nil {
			views[i].Console = v.gatewayLink(machines, f.Served.Gateway)
		}
	}

	noServer := v.atNode() && !v.hasServer()
	for _, g := range byGateway(views) {
		g.Admin = v.viewer.MayAdminister()
		g.NoServer = noServer
		parts = append(parts, part{"groups-" + g.ID, "failovergroups", g}, part{"acts-" + g.ID, "failoveracts", g})
	}

	return parts, nil
}

// byGateway divides a list that is sorted by name.
func byGateway(list []failoverView) (out []gatewayFailover) {
	for _, f := range list {
		if len(out) == 0 || out[len(out)-1].Name != f.Gateway {
			out = append(out, gatewayFailover{Name: f.Gateway, ID: fmt.Sprint(len(out))})
		}

		g := &out[len(out)-1]
		g.Groups = append(g.Groups, f)
		if f.Contact != api.GatewayMoved { // a group that has left says nothing about the gateway
			g.Contact = f.Contact
		}
		if f.Servable {
			g.CutOver = append(g.CutOver, f)
		}
		if f.Served != nil {
			g.Served = append(g.Served, f)
		}
		if f.Served != nil && f.NeedsForce() { // its gateway at this site is working
			continue
		}

		if f.Kind == "" && f.Served == nil && f.State != api.FailoverMoved && !f.Retired {
			g.ToServe = append(g.ToServe, f)
			g.ServeForced = g.ServeForced || f.NeedsForce()
		}

		if (f.State == api.FailoverStandby && !f.Retired) || f.State == api.FailoverFenced {
			g.Open, g.NeedsForce = append(g.Open, f), g.NeedsForce || f.NeedsForce()
		}
	}

	return out
}
