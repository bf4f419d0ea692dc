package web

import (
	"context"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// protectForm is the list in which a host's VMs are ticked.
type protectForm struct {
	api.HostVMs
	Only    string                // the one VM that the address asks for
	Standby api.ProtectionStandby // that of another machine, unless the cluster has a default
	Problem *api.Problem          // why the VMs cannot be listed
	Done    bool                  // the form was submitted, and the user has come from a node
}

// Ticked reports whether a VM is selected at first. One whose protection was stopped is not.
func (f protectForm) Ticked(vm api.HostVM) bool {
	return vm.Name == f.Only || f.Only == "" && vm.Note == ""
}

// Offers reports whether any VM can be selected.
func (f protectForm) Offers() bool {
	return slices.ContainsFunc(f.Items, func(vm api.HostVM) bool { return vm.Selectable })
}

// sourceHost is a host on a node's page for protecting machines.
type sourceHost struct {
	Link                  gatewayLink
	Machines, Unprotected int
	Next                  bool // it is the first that has VMs left to protect
}

type sourceHosts struct {
	Items    []sourceHost
	Complete bool // no host has VMs left to protect
}

func (s *Site) protectPage() *page {
	return &page{
		path:  "/protect",
		file:  "protect.html",
		nav:   "machines",
		role:  RoleViewer,
		open:  openProtect,
		parts: protectParts,
	}
}

func openProtect(ctx context.Context, v *visit) error {
	form := protectForm{Only: v.query("vm"), Done: v.query("done") != "" && v.wayBack() != nil}
	hasVMs := !v.atNode() && !v.status.Appliance
	if hasVMs && !v.streams() && !form.Done && v.viewer.MayAdminister() {
		uri := v.query("libvirt")
		for _, vm := range v.status.UnprotectedVMs {
			if uri == "" && vm.Name != "" && vm.Name == form.Only {
				uri = vm.Libvirt
			}
		}
		var err error
		if form.HostVMs, err = v.site.opt.Source.HostVMs(ctx, uri); err != nil {
			form.Problem = api.ProblemOf(err)
		}
		form.Standby = v.usualStandby(ctx)
	}

	v.title, v.model = "Protect machines", form
	return nil
}

func (v *visit) usualStandby(ctx context.Context) (standby api.ProtectionStandby) {
	if defaults, err := v.site.opt.Source.Defaults(ctx); err == nil && defaults.StandbyDirectory != "" {
		return standby
	}
	for _, p := range v.status.Protections() {
		if p.Standby != nil {
			standby = *p.Standby
		}
	}
	return standby
}

func protectParts(_ context.Context, v *visit) ([]part, error) {
	if !v.atNode() {
		return nil, nil
	}

	list, err := v.site.opt.Source.MachineList()
	if err != nil {
		return []part{{"hosts", "problem", api.ProblemOf(err)}}, nil
	}

	machines, hosts := map[string]int{}, sourceHosts{Complete: true}
	for _, m := range list.Items {
		if m.State != api.MachineRetired && !isServed(m) {
			machines[m.Home.Gateway]++
		}
	}

	for _, h := range list.Hosts {
		n := machines[h.Gateway]
		if h.Standby && n == 0 {
			continue
		}
		unprotected := len(unprotectedOf(list, h))
		complete := n > 0 && unprotected == 0
		hosts.Items = append(hosts.Items, sourceHost{v.gatewayLink(list, h.Gateway), n, unprotected, hosts.Complete && !complete})
		hosts.Complete = hosts.Complete && complete
	}

	return []part{{"hosts", "sourcehosts", hosts}}, nil
}
