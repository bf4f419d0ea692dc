package frontend

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target"
)

// outdatedVolume lets an operator read a volume whose Handle refuses reads. Writes fail, because
// its group is fenced.
type outdatedVolume struct {
	target.Device
	handle *intercept.Handle
	id     ident.UUID // of the export VOLUME@_unsent; zero under the volume's own name
}

// ReadOnly implements target.Device. Under its own name the volume appears writable, or tools that
// open it for writing could not read it.
func (d outdatedVolume) ReadOnly() bool { return !d.id.IsZero() }

// unsent returns the device for VOLUME@_unsent.
func (x devices) unsent(volume string) (target.Device, error) {
	g, v, err := x.volume(volume)
	if err != nil {
		return nil, err
	}
	if !v.Handle().Outdated() && !errors.Is(g.Diverged.Get(), group.ErrMoved) { // the source of a cutover can become outdated at any time
		return nil, fmt.Errorf("%w: %s@%s exists only while volume %[2]s is outdated or cut over at this gateway", api.ErrNotFound, volume, api.UnsentPoint)
	}
	// The content cannot change before the group is opened again, so this identifier belongs to one
	// content.
	sum := sha256.Sum256(fmt.Appendf(nil, "unsent %s %s %d", v.ID(), g.Shared.GatewayID, g.Opened.UnixNano()))
	return outdatedVolume{Device: v, handle: v.Handle(), id: ident.UUID(sum[:])}, nil
}
