package appliance

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/space"
)

// writtenPlaces lists the files and directories in which this process's data grows.
func (s *System) writtenPlaces(ctx context.Context) []space.Place {
	places := space.Configured(s.proc.Config)
	add := func(path, use string) { places = append(places, space.Place{Path: path, Use: use}) }
	if node := s.cluster.LocalNode; node != nil {
		_, disks, _ := s.cluster.Latest()
		for _, d := range disks {
			if d.GetDisk().GetNode() == node.Name() {
				add(d.GetDisk().GetPlace(), api.SpaceStandby)
			}
		}
	}

	clones, _ := s.clones.Clones(ctx) // there are none during the start
	for _, c := range clones {
		for _, v := range c.Volumes {
			add(v.Place, api.SpaceClones)
		}
	}

	groups := s.groups.Serving()
	if len(groups) > 0 {
		shared := groups[0].Shared
		places = append(places, space.Place{
			Path:        shared.GroupDir(""),
			Use:         api.SpaceData,
			OutageBytes: uint64(shared.OutageBytes(groups)),
		})
	}

	for _, g := range groups {
		add(g.Home.Dir(), api.SpaceData)
		for _, v := range g.Path.Volumes() {
			add(v.Image(), api.SpaceImages)
		}
	}

	for _, dir := range s.vms.ScratchDirectories() {
		add(dir, api.SpaceScratch)
	}

	return places
}
