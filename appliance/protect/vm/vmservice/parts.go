package vmservice

import (
	"github.com/weirstor/weir/appliance/protect/vm"
)

// KnownDomain returns this gateway's own copy of a machine's stored domain, or "".
func (s *Service) KnownDomain(machine string) string { return vm.KnownDomain(s.dir(machine)) }
