package web

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

// protectForm has the initial values of the form that protects a VM. At a node, it has only the links to the gateways.
type protectForm struct {
	Name, Libvirt string
	Standby       api.ProtectionStandby // that of another machine
	Gateways      []gatewayLink
}

func (s *Site) protectPage() *page {
	return &page{path: "/protect", file: "protect.html", nav: "machines", role: RoleViewer, open: openProtect}
}

func openProtect(_ context.Context, v *visit) error {
	list, err := v.site.opt.Source.MachineList()
	form := protectForm{Name: v.query("vm")}
	for _, h := range list.Hosts {
		form.Gateways = append(form.Gateways, v.gatewayLink(list, h.Gateway))
		for _, vm := range h.Unprotected {
			if vm.Name == form.Name || form.Libvirt == "" {
				form.Libvirt = vm.Libvirt
			}
		}
	}
	for _, p := range v.status.Protections() {
		if p.Standby != nil {
			form.Standby = *p.Standby
		}
	}
	v.title, v.model = "Protect a machine", form
	return err
}
