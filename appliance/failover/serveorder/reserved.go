package serveorder

import (
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
)

// Reserved is the content of a disk that a node has prepared for a gateway, and has not handed out
// for a machine. A block that differs from that content is damaged, so the gateway checks its reads
// against the hashes of the point.
type Reserved struct {
	Point  ident.Point    `json:"point"`
	Volume ident.VolumeID `json:"volume"`
	Size   int64          `json:"size"` // bytes
	State  leaf.State     `json:"state"`
	Mark   string         `json:"mark,omitempty"` // the vm.WriteMark of the disk after the node's last write

	// Boundary is that of the leaf scheme of State. The key is left out, because the gateway gets it
	// with the group's volumes.
	Boundary int64 `json:"boundary,omitempty"`
}

// Reservations has the reserved disks of a group, by path.
type Reservations map[string]Reserved

// Unwritten returns the content of the disk at path, if the disk is reserved for v and shows no
// sign of a later write. Such a sign counts, because an operator may have started a machine on the
// disks of an interrupted failover.
func (all Reservations) Unwritten(path string, v chain.VolumeState) (Reserved, bool) {
	r, reserved := all[path]
	if !reserved || r.Volume != v.Volume || r.Size != v.Size {
		return Reserved{}, false
	}
	mark, err := vm.WriteMark(path)
	if err != nil {
		return Reserved{}, false
	}
	return r, mark == "" || mark == r.Mark
}
