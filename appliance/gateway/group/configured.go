package group

import (
	"slices"

	"github.com/weirstor/weir/appliance/config"
)

// Configured reports whether the configuration names a volume, as a volume or as that of a standby
// disk.
func (s *Shared) Configured(volume string) bool {
	c := s.Proc.Config
	named := func(v config.Volume) bool { return v.Name == volume }
	return slices.ContainsFunc(c.Volumes, named) ||
		slices.ContainsFunc(c.Groups, func(g config.Group) bool { return slices.ContainsFunc(g.Volumes, named) }) ||
		slices.ContainsFunc(c.Disks, func(d config.Disk) bool { return d.Volume == volume })
}

// RecordDeleted records that an operator deletes a volume, if the configuration names it. Until the
// configuration stops naming it, a start neither creates the volume again nor fails because it is
// missing.
func (s *Shared) RecordDeleted(volume string) error {
	if !s.Configured(volume) || s.WasDeleted(volume) {
		return nil
	}
	return s.File.Change(func(f *GatewayFile) { f.DeletedVolumes = append(slices.Clone(f.DeletedVolumes), volume) })
}

// WasDeleted reports whether RecordDeleted has recorded the name.
func (s *Shared) WasDeleted(volume string) bool {
	return slices.Contains(s.File.Get().DeletedVolumes, volume)
}

// ForgetUnconfigured drops the names that the configuration no longer has from those that
// RecordDeleted has recorded.
func (s *Shared) ForgetUnconfigured() error {
	all := s.File.Get().DeletedVolumes
	kept := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !s.Configured(name) })
	if len(kept) == len(all) {
		return nil
	}
	return s.File.Change(func(f *GatewayFile) { f.DeletedVolumes = kept })
}
