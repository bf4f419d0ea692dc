package config

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/raftstore/disk"
)

// DefaultStandby is the standby directory of a node that has no other setting.
const DefaultStandby = "/srv/standby"

// AllowsDisksAnywhere reports whether gateways may choose any location for a standby disk.
func (c *Config) AllowsDisksAnywhere() bool { return slices.Contains(c.DiskPlaces, disk.Anywhere) }

// DiskAllowlist returns the locations that the setting disk_places allows.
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
