package vmservice

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/weirstor/weir/appliance/protect/vm"
)

// scratchUse holds the scratch directories of the running protectors. It has its own lock, because
// Service.mu is held during calls to libvirt.
type scratchUse struct {
	mu   sync.Mutex
	dirs map[*protector]string
}

func (u *scratchUse) begin(p *protector) (end func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.dirs == nil {
		u.dirs = map[*protector]string{}
	}
	u.dirs[p] = p.Scratch
	return func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		delete(u.dirs, p)
	}
}

// ScratchDirectories returns the scratch directories of the protected VMs, sorted.
func (s *Service) ScratchDirectories() []string {
	s.scratch.mu.Lock()
	defer s.scratch.mu.Unlock()
	return slices.Compact(slices.Sorted(maps.Values(s.scratch.dirs)))
}

// ScratchFor returns the scratch directory of a machine. One that is new to this host gets that of
// the latest request for its libvirt.
func (s *Service) ScratchFor(machine, libvirt string) string {
	source, _ := s.Source(machine)
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(source.Scratch, s.host.Daemons[libvirt].Dir, s.proc.Config.Scratch, vm.DefaultScratch)
}
