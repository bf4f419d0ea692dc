package appliance

import (
	"strings"

	"github.com/weirstor/weir/target"
)

// devices finds what the frontends of a gateway serve.
type devices struct {
	groups *groupSet
	clones *clones
}

// device returns a volume, VOLUME@CLONE or VOLUME@POINT.
func (x devices) device(name string) (target.Device, error) {
	volume, point, isPoint := strings.Cut(name, "@")
	if !isPoint {
		_, v, err := x.groups.lookUp(name)
		if err == nil && v.Name() != name { // the rule of one writer goes by the name
			err = noVolume(name)
		}
		if err != nil {
			return nil, err
		}
		return v.Handle(), nil
	}
	if d, err := x.clones.cloneDevice(volume, point); d != nil || err != nil {
		return d, err
	}
	d, err := x.groups.pointDevice(volume, point)
	if err != nil {
		return nil, err
	}
	d.attachHosts(x.groups.proc.phase)
	return d, nil
}
