package restoregroup

import (
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate"
)

// lostNamedMax limits the ranges that the event of one volume names.
const lostNamedMax = 16

// ReportLost names the blocks that the restore of g could not fetch. It also reads them, so that
// the group's status reports them and their repair is retried.
func ReportLost(g *group.Group, lost []replicate.LostBlocks) {
	block := make([]byte, leaf.BlockSize)
	for _, l := range lost {
		v := group.VolumeIn(g.Path, l.Volume)
		if v == nil {
			continue
		}

		var names []string
		for _, r := range l.Ranges {
			names = append(names, fmt.Sprintf("%d bytes at %d", r.Len, r.Off))
			for off := r.Off; off < r.End(); off += leaf.BlockSize {
				_ = v.ReadAt(block[:min(leaf.BlockSize, r.End()-off)], off) // the volume records the failure
			}
		}

		cause := fmt.Sprintf("volume %s was restored without %s, of which no good copy is reachable", l.Volume, api.ShortList(names, lostNamedMax))
		g.Event("error", "scrub.damage", api.Step(cause+". Reads of these ranges fail until they are repaired or overwritten. "+
			"To list them and their files, run", "weir scrub"))
	}
}
