package group

import (
	"context"
	"fmt"
)

// CompleteAdoptedDisksAtStop makes Close leave each adopted disk with all writes, or name it, if
// life has ended by then. The gateway may never start again, and its user may then take the disk
// back. It must be called between Recover and Start, so that it runs after the shipper's last commit.
func (g *Group) CompleteAdoptedDisksAtStop(life context.Context) {
	g.closing.Add("adopted disks", func() error {
		if life.Err() != nil {
			g.completeAdoptedDisks()
		}
		return nil
	})
}

func (g *Group) completeAdoptedDisks() {
	// The log of a read-only group is not destaged, and a failback may have begun to overwrite its disks.
	if g.Diverged.Get() != nil {
		for _, v := range g.Path.Volumes() {
			if v.Image() != "" {
				g.Event("warning", "volume.incomplete", fmt.Sprintf("do not use the adopted disk %s of volume %s without Weir: it may be outdated or "+
					"incomplete, because group %s is read-only here. Use the volume at its new place, or first bring the group back to this gateway",
					v.Image(), v.Name(), g.Name))
			}
		}
		return
	}

	for _, v := range g.Path.CompleteImages() {
		g.Event("warning", "volume.incomplete", fmt.Sprintf("the adopted disk %s of volume %s lacks writes that are in %s, so keep that directory. "+
			"To complete the disk, start the gateway with the setting replication: off, and stop it again", v.Image(), v.Name(), g.Home.Dir()))
	}
}
