package protectservice

import (
	"cmp"

	"github.com/weirstor/weir/admin/api"
)

// CheckSettings returns the error with which StartProtection would refuse the settings for any
// machine.
func (s *Service) CheckSettings(in api.ProtectionStart) error {
	in.Every = cmp.Or(in.Every, everyDefault.Seconds())
	return checkStart("machine", in)
}

// Identities returns, by name, the identity of each machine that has begun a round, even if its
// protection has ended. It leaves out a machine whose record cannot be read.
func (s *Service) Identities() map[string]string {
	identities := map[string]string{}
	for _, entry := range s.groups.All() {
		if r, _ := readRecord(entry.Home.Dir()); r != nil && r.Identity != "" {
			identities[entry.Name] = r.Identity
		}
	}
	return identities
}
