package failover

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/replicate/rpc"
)

// lostRanges returns the known lost ranges of the disks from which the machine of p starts. A
// standby disk and a filled clone know their own. For the other volumes the point is asked, and a
// failure of that is only logged, because the machine must start anyway.
func (s *Coordinator) lostRanges(ctx context.Context, site standbySite, g *rpc.GroupStatus, p api.Failover) (lost api.VolumeRanges) {
	for _, d := range p.Disks {
		lost = lost.Append(d.Volume, d.Lost...)
	}

	var unfilled []string
	switch c := p.Clone; {
	case c == nil && p.State == api.FailoverStandby:
		unfilled = p.Lacking
	case c == nil:
	case c.Filled && c.Total == 0: // the clone is deleted
		rec, _ := readRecord[filledRecord](site.recordDir(g), c.Name+filledSuffix) // release 0.3.0 leaves it empty
		lost = append(lost, rec.Lost...)
	case c.Filled:
		lost = append(lost, s.clones.LostBlocks(c.Name)...)
	default:
		lost = append(lost, s.clones.LostBlocks(c.Name)...)
		for _, v := range c.Volumes {
			unfilled = append(unfilled, v.Volume)
		}
	}

	atPoint, err := s.lostAtPoint(ctx, g, p.Point, unfilled)
	if err != nil {
		s.proc.Log.Warn("cannot list the lost ranges of a recovery point", "group", p.Name, "err", err)
	}

	lost = append(lost, atPoint...)
	slices.SortFunc(lost, func(a, b api.VolumeRange) int {
		return cmp.Or(strings.Compare(a.Volume, b.Volume), cmp.Compare(a.Off, b.Off))
	})

	return slices.Compact(lost)
}

func (s *Coordinator) lostAtPoint(ctx context.Context, g *rpc.GroupStatus, p api.Point, volumes []string) (api.VolumeRanges, error) {
	id, err := rpc.ToGroup(g.GetGroup())
	if err != nil || len(volumes) == 0 {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	point, err := s.cluster.ExactPoint(ctx, id, p)
	if err != nil {
		return nil, err
	}

	lost, err := s.cluster.LostRanges(ctx, point)
	return slices.DeleteFunc(lost, func(r api.VolumeRange) bool { return !slices.Contains(volumes, r.Volume) }), err
}
