package appliance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/importer"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/intercept"
)

// volumes makes, imports, grows and deletes volumes in any group, and keeps what is chosen for each. It changes them under
// groupSet.changes, so that a name is given once.
type volumes struct {
	proc   *process
	groups *groupSet
}

// newVolumes returns the service for the volumes of all groups in a set.
func newVolumes(p *process, groups *groupSet) *volumes {
	return &volumes{proc: p, groups: groups}
}

// CreateVolume implements admin.Volumes.
func (s *volumes) CreateVolume(ctx context.Context, in api.VolumeCreate) (api.Volume, error) {
	defer s.groups.beginChange()()
	g, err := s.groups.find(cmp.Or(in.Group, api.DefaultGroup))
	if errors.Is(err, api.ErrNotFound) {
		err = api.At("group", err)
	}
	if err != nil {
		return api.Volume{}, err
	}
	if err := config.CheckVolumeName(in.Name); err != nil {
		return api.Volume{}, api.At("name", fmt.Errorf("%w: %w", api.ErrInvalid, err))
	}
	if err := s.proc.checkImage(in.Adopt); err != nil {
		return api.Volume{}, err
	}
	if err := s.groups.free(in.Name, nil); err != nil {
		return api.Volume{}, api.At("name", err)
	}
	_, end, err := g.gate.Begin(ctx, gate.Op{Kind: gate.CreateVolume, Subject: in.Name})
	if err != nil {
		return api.Volume{}, err
	}
	defer end()
	var sectors importer.Sectors
	if in.Adopt != "" {
		if sectors, err = importer.SectorsAt(in.Adopt); err != nil {
			return api.Volume{}, importError(err)
		}
		in.BlockSize = cmp.Or(in.BlockSize, sectors.Size())
	}
	v, err := g.path.CreateVolume(intercept.VolumeSpec{Name: in.Name, Size: in.Size, BlockSize: in.BlockSize, Adopt: in.Adopt})
	if err != nil {
		return api.Volume{}, volumeError(err)
	}
	g.noteVolumes()
	if in.Adopt != "" {
		g.event("info", "volume.adopted", fmt.Sprintf("volume %s is %s from now on; its first sync has begun", in.Name, in.Adopt))
		tellSectors(g, v, sectors)
	}
	g.event("info", "volume.created", fmt.Sprintf("volume %s of %s was made", in.Name, config.Size(v.Size())))
	return g.describe(v), nil
}

// ResizeVolume implements admin.Volumes.
func (s *volumes) ResizeVolume(ctx context.Context, name string, size int64) (api.Volume, error) {
	defer s.groups.beginChange()()
	g, v, err := s.groups.volume(name)
	if err != nil {
		return api.Volume{}, err
	}
	_, end, err := g.gate.Begin(ctx, gate.Op{Kind: gate.ChangeVolume, Subject: v.Name()})
	if err != nil {
		return api.Volume{}, err
	}
	defer end()
	if err := v.Resize(size); err != nil {
		return api.Volume{}, volumeError(err)
	}
	g.event("info", "volume.resized", fmt.Sprintf("volume %s has %s now", name, config.Size(size)))
	return g.describe(v), nil
}

// volumeError is apiError for what the write path refuses, with what to do about it.
func volumeError(err error) error {
	switch {
	case errors.Is(err, intercept.ErrImage): // it says that itself
	case errors.Is(err, intercept.ErrBusy):
		return api.Advise(apiError(err), "bring the provider back, so that it can be committed, and try again")
	case errors.Is(err, intercept.ErrInUse):
		return api.Advise(apiError(err), "shut down what uses it, or unmount it, and try again")
	case errors.Is(err, syscall.EFBIG):
		return api.At("size", api.Advise(fmt.Errorf("%w: the file system of the data folder takes no file of that size", api.ErrInvalid),
			"ext4 takes files below 16 TiB; put the data folder on XFS, which takes more"))
	}
	return apiError(err)
}
