package frontend

import (
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/access"
)

// exposedWarningsMax is how many open volumes one warning names.
const exposedWarningsMax = 5

// WarnExposed warns of the volumes, and at a node of the clones, that everybody may attach from other machines.
func (s *Servers) WarnExposed() {
	open := 0
	look := func(name string, r access.Rules) {
		if text, action := api.Exposure(name, describeAccess(r), s.proc.Addresses()); text != "" {
			if open++; open <= exposedWarningsMax {
				s.proc.Event("warning", "access.open", text+"; to restrict it: "+action)
			}
		}
	}
	if s.proc.HasGateway() {
		volumes := s.groups.Volumes()
		for _, v := range volumes {
			look(v.Name(), s.admission.table.Rules(v.ID().UUID))
		}
		if at := s.proc.Addresses().OpenToOthers(); len(volumes) == 0 && len(at) > 0 {
			s.proc.Event("warning", "access.open", api.NewVolumesExposed(at))
		}
	} else {
		for _, d := range s.clones.CloneDevices() {
			look(d.Name(), s.admission.table.Rules(accessKey(d)))
		}
	}
	if open > exposedWarningsMax {
		s.proc.Event("warning", "access.open", fmt.Sprintf("%d more volumes are open to everybody; weir doctor lists them", open-exposedWarningsMax))
	}
}
