package lookup

import (
	"context"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance"
)

// AbsentVolume is a volume that earlier recovery points of a group contain, and the newest one does
// not. It was deleted, or moved to another group.
type AbsentVolume struct {
	api.SnapshotVolume     // as in the newest point that contains it
	Points, Snapshots  int // the points that contain it, and those of them that have a name
}

// AbsentVolumes finds the absent volumes of a group in its recovery points, so it needs no record
// of the deletions. It searches the newest points, up to DefaultBudget.
func AbsentVolumes(ctx context.Context, d *client.Client, group string) (found []AbsentVolume, err error) {
	points, _, err := PointQuery{Budget: DefaultBudget}.Fetch(ctx, d, group)
	index := map[string]int{} // by volume ID: the position in found, or -1 for a volume of the newest point
	for _, p := range points {
		for _, v := range p.Volumes {
			i, known := index[v.ID]
			if !known {
				i = slices.IndexFunc(found, func(a AbsentVolume) bool { return appliance.SameVolume(a.ID, v.ID) })
				if i < 0 && !slices.ContainsFunc(points[0].Volumes, func(now api.SnapshotVolume) bool { return appliance.SameVolume(now.ID, v.ID) }) {
					i, found = len(found), append(found, AbsentVolume{SnapshotVolume: v})
				}
				index[v.ID] = i
			}

			if i < 0 {
				continue
			}
			if found[i].Points++; p.Name != "" {
				found[i].Snapshots++
			}
		}
	}

	return found, err
}
