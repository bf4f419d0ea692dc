package volumes

import (
	"fmt"

	"github.com/weirstor/weir/appliance/importer"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/intercept"
)

// reportSectorSize says which sectors a volume has that was made of other content, where that is not what is usual or not what the content
// wants.
func reportSectorSize(g *group.Group, v *intercept.Volume, of importer.Sectors) {
	switch has := v.BlockSize(); {
	case of.Size() != has:
		g.Event("warning", "volume.sectors", fmt.Sprintf("volume %s has sectors of %d bytes, but what is on it was written for %d: hosts will not find its partitions; make it anew without --block-size", v.Name(), has, of.Size()))
	case has != 512:
		g.Event("info", "volume.sectors", fmt.Sprintf("volume %s has sectors of %d bytes, as what it was made of", v.Name(), has))
	}
}
