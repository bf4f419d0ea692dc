package restoremachine

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// mark records in the cluster that the disks are being written, so that the other gateways of the
// home site pause the VM and refuse to adopt it.
func (m machine) mark(ctx context.Context, r record) error {
	// A restore to another place does not write the disks that those gateways may share. If the
	// machine is live elsewhere, its disks at home are not the ones in use.
	if !r.inPlace() || !m.atHome() {
	}
	return m.cluster.MarkWriting(ctx, m.id, api.OperationRestore, r.end(), r.Target.Only...)
}

// atHome reports whether the machine's live place is its home site, as opposed to the target of a
// failover or a move.
func (m machine) atHome() bool { return m.seen.GetMachine().GetLive() == nil }

// foreignRuns returns a value that changes when the VM starts or stops on another host of its home
// site. If it differs before and after a restore, that host may have written to shared disks. It is
// 0 for a machine that is not at home.
func (m machine) foreignRuns() int64 {
	if !m.atHome() {
		return 0
	}
	_, changed := describe.RanElsewhere(m.seen.GetMachine(), m.proc.CertName)
	return changed
}

// checkOtherHosts returns an error if the VM is running on another host of its home site. Nothing
// is known about the host of a gateway that is down, so it returns the gateways of that kind that
// last had the VM.
func (m machine) checkOtherHosts() (unknown []string, _ error) {
	status, _, _ := m.cluster.Latest()
	if !m.atHome() {
		return nil, nil
	}

	for _, sighting := range m.seen.GetMachine().GetSightings() {
		gateway := sighting.GetGateway()
		active := sighting.GetState() == rpc.SightingRunning || sighting.GetState() == rpc.SightingPaused
		switch {
		case !active:
		// A VM that is off does not write. A paused one can resume at any time.
		case gateway == m.proc.CertName:
		// The restore itself deals with the VM on this host.
		case describe.GatewayIsDown(status, gateway):
			// The report may be outdated, and a refusal would prevent the restore after the loss of
			// that host.
			unknown = append(unknown, gateway)
		default:
			conflict := fmt.Errorf("%w: machine %s runs at gateway %s, possibly on the same images",
				api.ErrConflict, m.name, gateway)
			return nil, api.Advise(conflict, "power it off there first")
		}
	}

	return unknown, nil
}
