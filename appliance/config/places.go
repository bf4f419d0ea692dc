package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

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

// StandbyDirectories returns the entries of DiskPlaces that are not devices, single files or NBD
// servers.
func (c *Config) StandbyDirectories() (dirs []string) {
	for _, place := range c.DiskPlaces {
		if !filepath.IsAbs(place) || strings.HasPrefix(place+"/", "/dev/") {
			continue
		}
		if info, err := os.Stat(place); err != nil || info.IsDir() {
			dirs = append(dirs, filepath.Clean(place))
		}
	}
	return dirs
}
