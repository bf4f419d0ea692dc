package site

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	source "github.com/weirstor/weir/appliance/protect/vm"
)

const plan = "shop"

// departures are the ways in which VMs get to the standby site. A sequence with n round trips uses
// the first n.
var departures = []func(*site){
	func(s *site) { s.failOver(failover{selection: s.ofHost(s.anyVM().home), lost: true, advised: true}) },
	func(s *site) { s.move(s.anySelection()) },
	func(s *site) { s.failOver(failover{selection: selection{vms: s.vms}, lost: true, advised: s.coin()}) },
	func(s *site) { s.failOver(failover{selection: s.anySelection(), lost: s.oneIn(4)}) },
	func(s *site) { s.failOver(failover{selection: ofMachines(s.anyVM()), lost: s.coin(), earlier: true}) },
}

// selection is a set of VMs with the flags that select them.
type selection struct {
	vms   []*vm
	flags []string
}

func (s *site) ofHost(h *host) selection {
	return selection{s.vmsWhere(func(v *vm) bool { return v.home == h }), []string{"--host", h.gateway}}
}

func ofMachines(vms ...*vm) selection {
	chosen := selection{vms: vms}
	for _, v := range vms {
		chosen.flags = append(chosen.flags, "--machine", v.anyName())
	}
	return chosen
}

func (s *site) anySelection() selection {
	one := s.anyVM()
	if testing.Short() {
		return ofMachines(one)
	}
	return pick(s, []selection{{vms: s.vms}, s.ofHost(one.home), ofMachines(s.vmsWhere(func(v *vm) bool { return v == one || s.coin() })...)})
}

// checkStandbyModes checks that no machine has brought home the mode none, which it has at the
// standby site.
func (s *site) checkStandbyModes() {
	for _, v := range s.vms {
		st, err := s.api(v.gateway()).Status(s.t.Context())
		s.must(err)
		for _, g := range st.Groups {
			if g.Name == v.machine && g.Standby.Mode == api.StandbyNone {
				s.t.Fatalf("at home, machine %s needs no standby disks", v.machine)
			}
		}
	}
}

// roundTrip takes VMs to the standby site and brings them home, and changes them at each step.
func (s *site) roundTrip(depart func(*site)) {
	s.changeInventory()
	s.changeInventory()
	s.changeVMs(s.vms)
	depart(s)
	s.expectPlaces()
	away := s.vmsWhere((*vm).away)
	defer suspendGuests(s.vmsWhere(func(v *vm) bool { return !v.away() }))()

	s.changeVMs(away)
	if v := pick(s, away); len(away) > 1 && s.oneIn(3) {
		s.failBack(selection{[]*vm{v}, []string{"--machine", v.machine}})
	}

	s.failBack(selection{vms: s.vmsWhere((*vm).away)})
	s.awaitReady()
	s.checkStandbyModes()
	s.checkNoRefusedDeletion()
	s.totals.roundTrips++
	s.log("passed round trip", fmt.Sprint(s.totals.roundTrips))
}

func (s *site) changeVMs(vms []*vm) {
	for range s.rand.IntN(3) {
		v := pick(s, vms)
		v.change(changes)
		v.passTime()
	}
	if v := pick(s, vms); s.oneIn(6) && !v.onClone() {
		v.change(restores)
	}
}

// recentRun is well within the time for which Weir attributes a shutdown to the incident.
const recentRun = 15 * time.Minute

// prepareToLeave gives each VM a recovery point. Afterwards, Weir has recently seen each VM
// running, except for the templates.
func (s *site) prepareToLeave() (snapshots map[*vm]string, sent map[*vm]machine) {
	snapshots, sent = map[*vm]string{}, map[*vm]machine{}
	for _, v := range s.vms {
		if v.periodic > 0 {
			v.periodic = 0
			v.protect()
		}
		if !v.template && time.Since(v.seenRunning) > recentRun {
			v.start()
		}
		snapshots[v], sent[v] = v.bookmark()
	}

	for _, v := range s.vms {
		v.awaitListed()
	}

	return snapshots, sent
}

// expectPlaces checks that each VM has its power state, and that the standby host has exactly the
// VMs that have left home.
func (s *site) expectPlaces() {
	s.t.Helper()
	extra := map[libvirt.UUID]string{}
	s.call(s.standby, func(l *libvirt.Libvirt) error {
		domains, _, err := l.ConnectListAllDomains(1, 0)
		for _, d := range domains {
			if !source.IsDiskServer(d.Name) {
				extra[d.UUID] = d.Name
			}
		}
		return err
	})

	for _, v := range s.vms {
		if v.expectPower(); v.away() {
			delete(extra, v.domain.UUID)
		}
	}

	if len(extra) > 0 {
		s.t.Fatalf("WRONG MACHINES: the standby host also has %q", slices.Sorted(maps.Values(extra)))
	}
}
