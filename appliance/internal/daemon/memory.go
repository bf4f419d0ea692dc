package daemon

import (
	"cmp"
	"fmt"
	"os"
	"runtime/debug"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

// The least memory with which a gateway and a node work, bytes.
const (
	gatewayMemoryMin = 512 << 20
	nodeMemoryMin    = 256 << 20
)

// Memory is the setting memory, divided; bytes. The budgets are three quarters of it: the rest is for garbage that is not collected
// yet, for what each group and connection needs of its own, and for the program.
type Memory struct {
	Total int64

	Packaging, WritePath, NBD, ISCSI, Node int64
}

// divideMemory takes a quarter of machine unless memory is set: the page cache, through which hosts read, needs the rest.
func divideMemory(role api.Role, cfg config.Config, machine int64) (Memory, error) {
	least := map[api.Role]int64{api.RoleGateway: gatewayMemoryMin, api.RoleProvider: nodeMemoryMin, api.RoleAll: gatewayMemoryMin + nodeMemoryMin}[role]
	m := Memory{Total: cmp.Or(int64(cfg.Memory), max(machine/4, least+3*int64(min(cfg.IndexBytes, 1<<40))))}
	if m.Total < least {
		return m, cfg.At("memory", fmt.Errorf("%w: memory is %v, and the %s needs at least %v", api.ErrInvalid, cfg.Memory, role.Words(), config.Size(least)))
	}
	gateway := m.Total
	switch role {
	case api.RoleProvider:
		m.Node, m.NBD, m.ISCSI = m.Total/8*5, m.Total/16, m.Total/32
		return m, nil
	case api.RoleAll:
		gateway, m.Node = m.Total/3*2, m.Total/4
	}
	m.Packaging, m.WritePath, m.NBD, m.ISCSI = gateway/2, gateway/8, gateway/16, gateway/32 // the target may take its part twice
	return m, nil
}

// programBytes is what the process has resident that the Go runtime does not count.
const programBytes = 48 << 20

// LimitRuntime has garbage collected before the process outgrows the setting, unless the environment says otherwise.
func (m Memory) LimitRuntime() {
	if os.Getenv("GOMEMLIMIT") == "" {
		info, ok := debug.ReadBuildInfo()
		debug.SetMemoryLimit(m.runtimeBytes(ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"})))
	}
}

// runtimeBytes is what the Go runtime may take. In a build with cgo, which a plain go build makes, a node's index has its cache and
// memtables from the C library.
func (m Memory) runtimeBytes(cgo bool) int64 {
	if cgo {
		return m.Total - programBytes - min(m.Node/4, 128<<20)
	}
	return m.Total - programBytes
}

// PackReserve is the space that packs leave free on a node's disk, so that what the cluster agrees on can still be
// written when they fill it: such a node refuses packs and stays a member.
const PackReserve = 128 << 20
