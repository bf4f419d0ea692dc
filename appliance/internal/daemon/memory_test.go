package daemon

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

func TestMemoryIsDivided(t *testing.T) {
	for _, c := range []struct {
		role          api.Role
		cfg           config.Config
		machine, want int64 // want 0: refused
	}{
		{api.RoleGateway, config.Config{}, 16 << 30, 4 << 30},
		{api.RoleAll, config.Config{}, 1 << 30, 768 << 20},
		{api.RoleAll, config.Config{IndexBytes: 2 << 30}, 16 << 30, 6<<30 + 768<<20},
		{api.RoleProvider, config.Config{Memory: 256 << 20}, 16 << 30, 256 << 20},
		{api.RoleGateway, config.Config{Memory: 511 << 20}, 16 << 30, 0},
	} {
		m, err := divideMemory(c.role, c.cfg, c.machine)
		budgets := m.Packaging + m.WritePath + m.NBD + 2*m.ISCSI + m.Node
		switch {
		case c.want == 0 && errors.Is(err, api.ErrInvalid):
		case err != nil || m.Total != c.want || budgets > m.Total/4*3 || budgets+m.Imports+programBytes > m.Total ||
			(m.Imports >= 80<<20) == (c.role == api.RoleProvider) || m.Packaging < int64(c.cfg.IndexBytes) || (m.Node == 0) != (c.role == api.RoleGateway):
			t.Errorf("%s with memory %v: %+v, %v; want %d in all", c.role, c.cfg.Memory, m, err, c.want)
		}
	}
}

// The runtime's limit excludes the memory that a node's index allocates from the C library: at
// 256M, a cache of 13 MiB and four memtables of half that size.
func TestRuntimeLeavesRoomForCgo(t *testing.T) {
	for role, want := range map[api.Role]int64{api.RoleGateway: 0, api.RoleProvider: 40 << 20} {
		m, err := divideMemory(role, config.Config{}, 1<<30)
		if got := m.runtimeBytes(false) - m.runtimeBytes(true); err != nil || got != want {
			t.Errorf("%s: %d bytes are left, want %d; %v", role, got, want, err)
		}
	}
}
