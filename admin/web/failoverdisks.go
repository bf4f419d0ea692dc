package web

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// gatewayFailover is a gateway on the failover page.
type gatewayFailover struct {
	Name, Contact string
	ID            string // for the page's elements
	Groups        []failoverView
	Open          []failoverView // those that can still be failed over
	ToServe       []failoverView // the groups of attached volumes that no gateway of this site serves yet
	ServeForced   bool           // one of those needs force
	NeedsForce    bool
	Admin         bool
}

// HasChoice reports whether the form can fail over any group. The others need a new disk first.
func (g gatewayFailover) HasChoice() bool {
	return slices.ContainsFunc(g.Open, func(f failoverView) bool { return len(f.Blocking()) == 0 })
}

// failoverView is a group on the failover page.
type failoverView struct {
	api.Failover
	Volumes []string
	Console gatewayLink // of the gateway that serves it
}

// Title returns the name of the group, as api.Group.Title does.
func (f failoverView) Title() string {
	if f.Served != nil {
		return f.Served.Home
	}
	return f.Name
}

// Protect returns the command that protects the machines after the failover.
func (f failoverView) Protect() string { return api.ProtectCommand(f.Name, f.Destination()) }

// HostAdvice precedes the steps for the hosts of a served group.
func (failoverView) HostAdvice() string { return api.DetachFirstAdvice }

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
		if f.Served != nil {
			views[i].Console = v.gatewayLink(machines, f.Served.Gateway)
		}
	}

	for _, g := range byGateway(views) {
		g.Admin = v.viewer.MayAdminister()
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
