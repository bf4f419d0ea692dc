package config

import (
	"fmt"

	"github.com/weirstor/weir/raftstore/disk"
)

// DiskAllowlist returns the locations in which this node may keep standby disks.
func (c *Config) DiskAllowlist() (disk.Allowlist, error) {
	p, err := disk.ParseAllowlist(c.DiskPlaces)
	if err != nil {
		return p, fmt.Errorf("disk_places: %w", err)
	}
	return p, nil
}
