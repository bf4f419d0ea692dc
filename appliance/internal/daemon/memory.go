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

// The minimum memory of a gateway and of a node, in bytes.
const (
	gatewayMemoryMin = 512 << 20
	nodeMemoryMin    = 256 << 20
)

// readsMemoryMax is enough for three transfers with the largest window.
const readsMemoryMax = 256 << 20

// Memory is the memory setting divided into budgets, in bytes. The budgets add up to three quarters
// of the total. The rest covers uncollected garbage, the overhead of each group and connection, and
// the program itself.
type Memory struct {
	Total int64

	Packaging, WritePath, NBD, ISCSI, Node int64

	// Imports is taken from the last quarter, and only while imports run.
	Imports int64

	// Reads is taken from the last quarter too, and only while recovery points are read.
	Reads int64
}

// divideMemory computes the budgets. The default total is a quarter of the machine's memory,
// because hosts read through the page cache, which needs the rest.
func divideMemory(role api.Role, cfg config.Config, machine int64) (Memory, error) {
	least := map[api.Role]int64{
		api.RoleGateway:  gatewayMemoryMin,
		api.RoleProvider: nodeMemoryMin,
		api.RoleAll:      gatewayMemoryMin + nodeMemoryMin,
	}[role]

	m := Memory{Total: cmp.Or(int64(cfg.Memory), max(machine/4, least+3*int64(min(cfg.IndexBytes, 1<<40))))}
	if m.Total < least {
		return m, cfg.At("memory", fmt.Errorf("%w: memory is %v, and the %s needs at least %v", api.ErrInvalid, cfg.Memory, role.Words(), config.Size(least)))
	}

	m.Reads = min(m.Total/16, readsMemoryMax)
	gateway := m.Total
	switch role {
	case api.RoleProvider:
		m.Node, m.NBD, m.ISCSI = m.Total/8*5, m.Total/16, m.Total/32
		return m, nil
	case api.RoleAll:
		gateway, m.Node = m.Total/3*2, m.Total/4
	}

	m.Packaging, m.WritePath, m.NBD, m.ISCSI = gateway/2, gateway/8, gateway/16, gateway/32 // the iSCSI target may use twice its budget
	m.Imports = gateway/8 + 16<<20                                                          // in the smallest gateway, enough for xz -9
	return m, nil
}

// programBytes is the resident memory that the Go runtime does not account for.
const programBytes = 48 << 20

// LimitRuntime sets the Go runtime's memory limit from the total, unless GOMEMLIMIT is set.
func (m Memory) LimitRuntime() {
	if os.Getenv("GOMEMLIMIT") == "" {
		info, ok := debug.ReadBuildInfo()
		debug.SetMemoryLimit(m.runtimeBytes(ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"})))
	}
}

// runtimeBytes returns the Go runtime's share of the total. In a build with cgo, the default of go
// build, a node's index allocates its cache and memtables from the C library.
func (m Memory) runtimeBytes(cgo bool) int64 {
	if cgo {
		return m.Total - programBytes - min(m.Node/4, 128<<20)
	}
	return m.Total - programBytes
}
