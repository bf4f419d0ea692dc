package site

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func init() {
	scenarios["same-name"] = func(t *testing.T, l *lab) {
		s := newSite(t, l)
		s.populateNamesakes("dns", "dns")
		s.failOver(failover{selection: selection{vms: s.vms}, lost: true})
		s.returnNamesakes()
	}

	scenarios["non-latin-names"] = func(t *testing.T, l *lab) {
		s := newSite(t, l)
		s.populateNamesakes("数据库1", "网站1")
		s.vms[1].changeHost()
		s.move(selection{vms: s.vms})
		s.returnNamesakes()
	}
}

// populateNamesakes gives each source host a VM. The names must result in groups of the same name.
func (s *site) populateNamesakes(names ...string) {
	s.populate(0)

	for i, h := range s.sources() {
		v := s.newVM(names[i], h)
		v.start()
		v.protectAll()
		if i > 0 {
			v.machine = h.gateway + "-" + s.vms[0].machine
		}
		v.awaitListed()
		v.bookmark()
	}

	s.awaitOK()
	s.weir(node, "recovery", "new", plan, "--set")
}

// returnNamesakes changes and restores VMs whose volumes have the same names at the standby
// gateway, and brings them home.
func (s *site) returnNamesakes() {
	s.expectPlaces()
	for _, v := range s.vms {
		v.plugFile(data, "raw")
		v.bookmark()
	}

	s.restart(s.standby.gateway)
	s.vms[1].restore()
	s.expectProtection()

	ambiguous := api.MachineVolume(s.vms[0].machine, system.name) + "@latest"
	if r := <-s.begin(s.standby.gateway, "snapshot", "export", ambiguous, s.path("raw")); r.err == nil {
		s.t.Fatalf("WRONG MACHINE: %s was exported, although two machines have that volume", ambiguous)
	}

	for _, v := range s.vms {
		snapshot, want := v.bookmark()
		file := s.path("raw")
		s.weir(s.standby.gateway, "snapshot", "export", v.machine+"@"+snapshot, file)
		if string(s.read(file)) != string(want.content[system.name].bytes()) {
			s.t.Fatalf("WRONG POINT: the export of %s differs from its disk", v.machine)
		}
	}

	s.failBack(selection{vms: s.vms})
	s.awaitReady()
	s.awaitOK()
}
