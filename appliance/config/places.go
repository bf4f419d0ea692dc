package config

import (
	"fmt"

	"github.com/weirstor/weir/raftstore/disk"
)

// Places returns the locations in which this node may keep standby disks.
func (c *Config) Places() (disk.Places, error) {
	p, err := disk.ParsePlaces(c.DiskPlaces)
	if err != nil {
		return p, fmt.Errorf("disk_places: %w", err)
	}
	return p, nil
}
