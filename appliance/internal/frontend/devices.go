package frontend

import (
	"strings"

	"github.com/weirstor/weir/appliance/internal/clones"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/target"
)

// devices finds what the frontends of a gateway serve.
type devices struct {
	groups *group.Set
	clones *clones.CloneManager
}

// device returns a volume, VOLUME@CLONE or VOLUME@POINT.
func (x devices) device(name string) (target.Device, error) {
	volume, point, isPoint := strings.Cut(name, "@")
	if !isPoint {
		_, v, err := x.groups.LookUp(name)
		if err == nil && v.Name() != name { // the rule of one writer goes by the name
			err = group.NoVolume(name)
		}
		if err != nil {
			return nil, err
		}
		return v.Handle(), nil
	}
	if d, err := x.clones.CloneDevice(volume, point); d != nil || err != nil {
		return d, err
	}
	d, err := x.groups.PointDevice(volume, point)
	if err != nil {
		return nil, err
	}
	d.AttachHosts(x.groups.Proc.Phase)
	return d, nil
}
