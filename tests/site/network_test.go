package site

import (
	"fmt"
	"slices"

	"libvirt.org/go/libvirtxml"
)

// bridges exist on all hosts.
var bridges = []string{"lan", "dmz"}

// bridgePorts is enough for both copies of each VM, and for the retired VMs that keep running.
const bridgePorts = 12

// nic is a network interface of a VM.
type nic struct{ mac, bridge string }

// newNICs connects the first VMs to one bridge each, and later ones to any bridges in any order.
func (s *site) newNICs() (nics []nic) {
	chosen := s.rand.Perm(len(bridges))[s.rand.IntN(len(bridges)):]
	if len(s.vms) < len(bridges) {
		chosen = []int{len(s.vms)}
	}
	for _, i := range chosen {
		if n := s.number(); *isolated {
			nics = append(nics, nic{fmt.Sprintf("52:54:00:00:%02x:%02x", byte(n>>8), byte(n)), bridges[i]})
		}
	}
	return nics
}

func (n nic) xml() string {
	return fmt.Sprintf("<interface type='bridge'><mac address='%s'/><source bridge='%s'/><model type='virtio'/></interface>", n.mac, n.bridge)
}

// expectNetworks checks both the running VM and its definition.
func (v *vm) expectNetworks() {
	v.t.Helper()
	for _, d := range []*libvirtxml.Domain{v.describe(v.host, 0), v.definition(v.host)} {
		if !slices.EqualFunc(d.Devices.Interfaces, v.nics, func(x libvirtxml.DomainInterface, want nic) bool {
			return x.Source.Bridge != nil && nic{x.MAC.Address, x.Source.Bridge.Bridge} == want && (x.Link == nil || x.Link.State == "up")
		}) {
			v.t.Fatalf("WRONG NETWORKS: %s should be connected as %v, and is:\n%s", v.machine, v.nics, v.marshal(d))
		}
	}
}
