package restoremachine

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// mark tells the other gateways of the home site that the disks are being written.
func (m machine) mark(ctx context.Context, r record) error {
	if !r.inPlace() || m.seen.GetMachine().GetLive() != nil {
		return nil
	}
	return m.cluster.MarkWriting(ctx, m.id, api.OperationRestore, r.end(), r.Target.Only...)
}

// foreignRuns returns a value that changes when the VM starts or stops on another host of its home
// site.
func (m machine) foreignRuns() (changed int64) {
	if record := m.seen.GetMachine(); record.GetLive() == nil {
		_, changed = describe.RanElsewhere(record, m.proc.CertName)
	}
	return changed
}

// checkOtherHosts returns an error if the VM is running on another host of its home site. Nothing
// is known about the host of a gateway that is down, so it returns the gateways of that kind that
// last had the VM.
func (m machine) checkOtherHosts() (unknown []string, _ error) {
	record := m.seen.GetMachine()
	st, _, _ := m.cluster.Latest()
	for _, x := range record.GetSightings() {
		other, active := x.GetGateway(), x.GetState() == rpc.SightingRunning || x.GetState() == rpc.SightingPaused
		switch {
		case !active || other == m.proc.CertName || record.GetLive() != nil:
		case describe.GatewayIsDown(st, other):
			unknown = append(unknown, other)
		default:
			return nil, api.Advise(fmt.Errorf("%w: machine %s runs at gateway %s, possibly on the same images", api.ErrConflict, m.name, other),
				"power it off there first")
		}
	}

	return unknown, nil
}
