package machineservice

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/replicate/rpc"
)

// layoutTimeout limits the time by which the search for incomplete storage can delay a failover.
const layoutTimeout = 10 * time.Second

// checkWhole adds to m the storage of which its point has only a part.
func (s *Service) checkWhole(ctx context.Context, m *api.Machine, p *rpc.PointInfo, kind string, stored []byte) {
	ctx, cancel := context.WithTimeout(ctx, layoutTimeout)
	defer cancel()
	var err error
	m.Incomplete, err = pointdev.Incomplete(ctx, s.cluster.Calls, p, kind, stored)
	if err != nil {
		m.Notes = append(m.Notes, fmt.Sprintf("it is not known whether this point has all parts of the machine's storage: %v", err))
	}
	for _, title := range m.Incomplete {
		m.Notes = append(m.Notes, "this point has only a part of "+title+", so the copy cannot use it; an earlier point may be complete")
	}
}

// forCopy returns the definition with which a machine of a kind starts. It treats the stored points
// of an earlier agent like new ones.
func forCopy(kind string, def api.MachineDefinition) api.MachineDefinition {
	if kind != api.SourceServer {
		return def
	}
	if len(def.Warnings) > 0 && meansUnbootable(def.Warnings[0]) {
		def.Unbootable = true
	}
	return machinedef.WithoutSecureBoot(def)
}

// meansUnbootable reports whether a warning means that the copy cannot boot. The definitions that
// agents up to release 0.5.0 have stored say that only in these words.
func meansUnbootable(warning string) bool {
	return strings.HasPrefix(warning, "The boot disk is not among the protected disks") ||
		strings.HasPrefix(warning, "Weir defines virtual machines only for x86-64") ||
		strings.HasPrefix(warning, "The initramfs has no driver for virtio or SATA disks")
}
