package vms

import "github.com/weirstor/weir/appliance/protect/vm"

// NoteRestored makes the protector of a machine accept images that were written while the VM was shut off.
func (s *Service) NoteRestored(machine string) error {
	return s.locked(func() error {
		p := s.active(machine)
		if p == nil {
			return nil
		}
		s.stopProtector(machine)
		defer s.run(machine, p.record)
		return vm.ConfirmPresence(s.proc.Files, s.dir(machine))
	})
}
