package machineservice

import (
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/platform"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/replicate/rpc"
)

// ReadPart returns the content of the volume that holds a machine's firmware or TPM at a point.
func (s *Service) ReadPart(p *rpc.PointInfo, volume string) ([]byte, error) {
	d, err := pointdev.At(s.cluster.Calls, p, volume, fmt.Sprint(p.GetPoint().GetEnd()))
	if err != nil {
		return nil, err
	}
	if d.Size() > platform.VolumeBytesMax {
		return nil, fmt.Errorf("%w: volume %q is too large for a firmware or a TPM", api.ErrInvalid, volume)
	}
	content := make([]byte, d.Size())
	return content, d.ReadAt(content, 0)
}
