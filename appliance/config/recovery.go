package config

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/appliance/machine/virt"
)

// Hypervisor is a host on which recovery plans start machines.
type Hypervisor struct {
	Libvirt string `yaml:"libvirt"` // connection URI
}

// checkRecovery validates what recovery plans refer to by name.
func (c *Config) checkRecovery() error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(c.Hypervisors)) {
		if _, err := virt.ParseURI(c.Hypervisors[name].Libvirt); err != nil {
			errs = append(errs, in(fmt.Errorf("hypervisor %s: libvirt: %w", name, err), below("hypervisors", name)))
		}
	}

	for _, name := range slices.Sorted(maps.Keys(c.CheckHooks)) {
		if path := c.CheckHooks[name]; !filepath.IsAbs(path) {
			errs = append(errs, in(fmt.Errorf("check hook %s: %q is not the absolute path of a program", name, path), below("check_hooks", name)))
		}
	}

	return all(errs...)
}
