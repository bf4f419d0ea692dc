package appliance

import (
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/access"
)

// exposedTold is how many open volumes one warning names.
const exposedTold = 5

// tellExposed warns of the volumes, and at a node of the clones, that everybody may attach from other machines.
func tellExposed(s *System) {
	open := 0
	look := func(name string, r access.Rules) {
		if text, action := api.Exposure(name, describeRules(r), s.Addresses()); text != "" {
			if open++; open <= exposedTold {
				s.event("warning", "access.open", text+"; to restrict it: "+action)
			}
		}
	}
	if g := s.gateway; g != nil {
		volumes := g.group.Volumes()
		for _, v := range volumes {
			look(v.Name(), g.access.Rules(v.ID().UUID))
		}
		if at := s.Addresses().OpenToOthers(); len(volumes) == 0 && len(at) > 0 {
			s.event("warning", "access.open", api.NewVolumesExposed(at))
		}
	} else {
		for _, d := range s.cloneDevices() {
			look(d.Name(), s.served.guests.table.Rules(rulesKey(d)))
		}
	}
	if open > exposedTold {
		s.event("warning", "access.open", fmt.Sprintf("%d more volumes are open to everybody; weir doctor lists them", open-exposedTold))
	}
}
