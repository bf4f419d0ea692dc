package vmservice

import (
	"cmp"
	"errors"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// machineName converts the name of a VM to the characters that a group's name may have.
func machineName(name string) string {
	return strings.Trim(strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || '0' <= r && r <= '9' || r == '.' || r == '_' {
			return r
		}
		return '-'
	}, strings.ToLower(name)), "-._")
}

// validName reports whether a machine with a certain disk can have the name.
func validName(name, disk string) bool {
	return name != api.DefaultGroup && cmp.Or(config.CheckGroupName(name), config.CheckVolumeName(api.MachineVolume(name, disk))) == nil
}

const (
	longestDisk = "nvram"
	nameMax     = 64 - len("-"+longestDisk)
	shortUUID   = 8 // digits
)

// nameWithUUID returns a valid name that ends with the first digits of the VM's UUID.
func nameWithUUID(d vm.Domain, digits int) string {
	name := strings.ReplaceAll(cmp.Or(machineName(d.Name), "vm"), ".", "-") // some names with dots are reserved
	return name[:min(len(name), nameMax-1-digits)] + "-" + d.UUID[:digits]
}

// requestedName returns the machine for a VM that the operator has named. The caller holds mu.
func (s *Service) requestedName(d vm.Domain) string {
	name, earlier := machineName(d.Name), s.host.Machines[d.UUID]
	switch {
	case d.UUID == "":
		return name
	case strings.Contains(earlier, "-"+d.UUID[:shortUUID]): // the plain name belongs to another VM
		return earlier
	case validName(name, "vda"):
		return name
	}
	return s.unusedName(d, s.protections.Identities())
}

// unusedName returns a name that holds no copy of another machine. The caller holds mu.
func (s *Service) unusedName(d vm.Domain, identities map[string]string) string {
	for _, name := range []string{machineName(d.Name), nameWithUUID(d, shortUUID)} {
		p, err := s.protections.Protection(name)
		interrupted := err == nil && p.Kind == api.SourceVM && !p.Ended() && p.Last == nil && identities[name] == "" // before its record was stored
		if validName(name, longestDisk) && s.active(name) == nil && (errors.Is(err, api.ErrNotFound) || interrupted) {
			return name
		}
	}
	return nameWithUUID(d, len(d.UUID))
}
