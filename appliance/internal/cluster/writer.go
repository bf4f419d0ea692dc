package cluster

import (
	"context"
	"errors"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// MarkWriting records that this gateway is about to overwrite the disks of a machine at its home.
// Until ClearWriting, the other gateways of the site pause the VM and refuse to adopt it. It
// replaces the mark of another gateway. point and only describe a restore. A cluster whose
// feature level is still too low keeps no mark, which is not an error.
func (c *Client) MarkWriting(ctx context.Context, group ident.GroupID, operation, point string, only ...string) error {
	_, err := c.ChangeMachine(ctx, group, func(m *rpc.MachineRecord) error {
		m.Writer = &rpc.MachineWriter{Gateway: c.proc.CertName, Operation: operation, Point: point, Only: only}
		return nil
	})
	if errors.Is(err, rpc.ErrTooOld) {
		return nil
	}
	return err
}

// ClearWriting removes the mark of this gateway, if there is one.
func (c *Client) ClearWriting(ctx context.Context, group ident.GroupID) error {
	_, err := c.ChangeMachine(ctx, group, func(m *rpc.MachineRecord) error {
		if m.GetWriter().GetGateway() == c.proc.CertName {
			m.Writer = nil
		}
		return nil
	})
	if errors.Is(err, rpc.ErrTooOld) {
		return nil
	}
	return err
}
