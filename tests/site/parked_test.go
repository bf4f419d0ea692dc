package site

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func init() { scenarios["parked"] = protectParked }

// protectParked protects a VM that is off and has a disk that only libvirt can open: first on the
// network, and then an encrypted file.
func protectParked(t *testing.T, l *lab) {
	s := newSite(t, l)
	s.populate(0)
	v := s.newVM("web", l.first)
	v.plugNetworkDisk()
	v.protectAll()
	v.periodic = periodicStretch
	v.protect()
	v.awaitParkedCopy()
	s.weir(node, "recovery", "new", plan, "--set")

	v.runUnseen()
	v.awaitParkedCopy()

	v.plugEncrypted()
	v.start()
	v.settle()
	v.runUnseen()
	_, advice, _ := strings.Cut(v.awaitParked("not copied yet").Reason, "run:\n  weir ")
	s.weir(v.gateway(), strings.Fields(advice)...)
	s.restart(v.gateway())
	v.awaitParkedCopy()
	s.awaitReady()

	v.template = true
	s.move(selection{vms: s.vms})
	s.failBack(selection{vms: s.vms})
}

// runUnseen lets the VM write and stop between two rounds.
func (v *vm) runUnseen() {
	v.must(v.whilePaused(func() error {
		v.start()
		defer v.stop()
		return v.guest.write()
	}))
}

func (v *vm) awaitParked(reason string) (p api.Protection) {
	v.t.Helper()
	v.await("the VM is shown as parked", func() (err error) {
		p, err = v.protectionOf(v.home, v.domain.Name)
		if err == nil && (p.State != api.ProtectionShutOff || !strings.Contains(p.Reason, reason)) {
			err = fmt.Errorf("WRONG STATUS: %s: %s", p.State, p.Reason)
		}
		return err
	})
	return p
}

// awaitParkedCopy waits, without a request, until the newest point has the VM's last write, and has
// become older than the stated loss.
func (v *vm) awaitParkedCopy() {
	v.t.Helper()
	v.await("the last write is copied", func() error {
		v.awaitParked("its disks were read")
		v.checkPoints()
		_, err := v.guest.states().find(v.newest, len(v.guest.states())-1)
		return err
	})

	v.await("the loss stops growing, and nothing is reported", func() error {
		p := v.awaitParked("its disks were read")
		st, err := v.api(v.gateway()).Status(v.t.Context())
		growing := p.PointAge > time.Since(p.Point.Time).Seconds()/2
		if err == nil && (growing || st.Health.State != api.HealthOK) {
			err = fmt.Errorf("NOT OK: the loss is %.1f s: %+v", p.PointAge, st.Health)
		}
		return err
	})
}
