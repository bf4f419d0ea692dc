package vms

import (
	"maps"
	"slices"
	"sync"
)

// scratchUse holds the scratch directories of the running protectors. It has its own lock, because Service.mu is held during calls to
// libvirt.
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
