package convert

import (
	"bytes"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// DamagedRanges returns the ranges of the damages that concern the volume v.
func DamagedRanges(damages []*rpc.Damage, v ident.VolumeID) (list []target.Range) {
	for _, d := range damages {
		if bytes.Equal(d.GetVolume(), v.UUID[:]) {
			list = append(list, target.Range{Off: d.GetOffset(), Len: d.GetLength()})
		}
	}
	return list
}
