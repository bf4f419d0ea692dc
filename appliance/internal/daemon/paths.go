package daemon

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/nbd/client"
)

// CheckDisk refuses what can not be meant, and gives one file one name, so that no two disks claim it: paths become
// absolute and clean, and those of files of this machine free of symbolic links. Devices keep names such as
// /dev/disk/by-id/X, which outlive a restart of the machine.
func CheckDisk(d *config.Disk, here bool) error {
	if d.Policy == "" {
		d.Policy = config.DiskPolicies[0]
	}
	switch {
	case !slices.Contains(config.DiskKinds, d.Kind):
		return fmt.Errorf("kind %q is none of %s", d.Kind, strings.Join(config.DiskKinds, ", "))
	case !slices.Contains(config.DiskPolicies, d.Policy):
		return fmt.Errorf("policy %q is none of %s", d.Policy, strings.Join(config.DiskPolicies, ", "))
	case d.Place == "":
		return errors.New("no place")
	case d.Kind == "nbd":
		_, err := client.ParseURI(d.Place)
		return err
	case !here && !filepath.IsAbs(d.Place):
		return fmt.Errorf("place %q at another machine must be an absolute path", d.Place)
	}
	abs, err := filepath.Abs(d.Place)
	if here && d.Kind == "raw" {
		abs = ResolveLinks(abs)
	}
	d.Place = abs
	return err
}

// CheckOutsideData refuses a place of this machine that lies inside the data folder.
func (s *Process) CheckOutsideData(d config.Disk) error {
	place, err := filepath.Abs(d.Place)
	if err != nil {
		return fmt.Errorf("place of a disk: %w", err)
	}
	data, err := filepath.Abs(s.Config.Data)
	if err != nil {
		return fmt.Errorf("data folder: %w", err)
	}
	if rel, err := filepath.Rel(ResolveLinks(data), ResolveLinks(place)); err == nil && filepath.IsLocal(rel) {
		return api.Advise(fmt.Errorf("%w: disk %s lies inside the data folder %s", api.ErrInvalid, place, data), "put it elsewhere")
	}
	return nil
}

// ResolveLinks follows the symbolic links of path as far as it exists.
func ResolveLinks(path string) string {
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	dir, name := filepath.Split(path)
	if dir = filepath.Clean(dir); dir == path {
		return path
	}
	return filepath.Join(ResolveLinks(dir), name)
}

// CheckImage refuses images that this process uses for something else.
func (s *Process) CheckImage(path string) error {
	if path == "" {
		return nil
	}
	if !filepath.IsAbs(path) {
		return fmt.Errorf("%w: image %q: an absolute path is wanted", api.ErrInvalid, path)
	}
	real, err := filepath.EvalSymlinks(path)
	if err != nil {
		return fmt.Errorf("%w: image: %w", api.ErrInvalid, err)
	}
	data, err := filepath.EvalSymlinks(s.Config.Data)
	if err != nil {
		return err
	}
	if rel, err := filepath.Rel(data, real); err == nil && rel != ".." && !strings.HasPrefix(rel, "../") {
		return fmt.Errorf("%w: image %s lies in the data folder", api.ErrInvalid, path)
	}
	return nil
}
