package volumes

import (
	"cmp"
	"context"
	"fmt"
	"os"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/raftstore/disk"
)

// SourceDisks implements admin.Importer.
func (s *Service) SourceDisks(context.Context) ([]api.GatewayDisk, error) {
	if err := s.groups.Up(); err != nil {
		return nil, err
	}
	disks, err := disk.LocalDisks()
	if err != nil {
		return nil, fmt.Errorf("listing the gateway's disks: %w", err)
	}
	return describeSources(disks, s.ownDisks()), nil
}

// ownDisks returns, by path, the purposes for which this process uses disks.
func (s *Service) ownDisks() map[string]string {
	uses := map[string]string{}
	for _, g := range s.groups.Serving() {
		for _, v := range g.Path.Volumes() {
			uses[v.Image()] = "it is volume " + v.Name()
		}
		if s.proc.Role != api.RoleAll { // the standby disks are on other computers
			continue
		}
		_, standby, _ := g.Cluster.LatestOf(g.Path.ID())
		for _, d := range standby {
			uses[d.GetDisk().GetPlace()] = "it is a standby disk"
		}
	}

	return uses
}

func describeSources(disks []disk.LocalDisk, uses map[string]string) (out []api.GatewayDisk) {
	for _, d := range disks {
		out = append(out, api.GatewayDisk{Path: cmp.Or(d.Name, d.Device), Size: d.Size, Refusal: refusalOf(d, uses)})
	}
	return out
}

// refusalOf says why a disk cannot be adopted, or returns "".
func refusalOf(d disk.LocalDisk, uses map[string]string) string {
	if d.Use != "" {
		return d.Use
	}

	for path, use := range uses {
		if sameFile(path, d.Device) {
			return use
		}
	}

	if d.Name == "" {
		return "it has no serial number, so it cannot be recognized after a restart"
	}
	return writerOf(d.Device)
}

func sameFile(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst == nil && errSecond == nil && os.SameFile(first, second)
}
