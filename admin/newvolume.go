package admin

import (
	"cmp"
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
)

// createVolume creates a volume with its group and its standby disk. If a step fails, it undoes the
// earlier ones.
func createVolume(ctx context.Context, b Backend, in api.VolumeCreate) (_ api.Volume, err error) {
	if in.Adopt == "" {
		in.BlockSize = cmp.Or(in.BlockSize, 512)
	}
	if err := checkNewVolume(in); err != nil {
		return api.Volume{}, err
	}

	var standby chosenDisk
	if in.Standby != nil {
		if standby, err = checkChoice(ctx, b.Disks, *in.Standby, in.Size); err != nil {
			return api.Volume{}, err
		}
	}

	create := func() (api.Volume, error) {
		v, err := b.Volumes.CreateVolume(ctx, in)
		if err != nil || in.Standby == nil {
			return v, err
		}
		if err := standby.addTo(ctx, b.Disks, v); err != nil {
			return api.Volume{}, afterUndo(err, "volume "+v.Name, deleteIfUnwritten(context.WithoutCancel(ctx), b, v.ID))
		}
		return v, nil
	}

	if !in.NewGroup {
		return create()
	}

	in.Group = cmp.Or(in.Group, in.Name)
	return inNewGroup(ctx, b, in.Group, in.Name, create)
}

// importVolume imports a volume, with its group and its standby disk if the request asks for them.
// A copy is expensive, so the volume is kept if only its standby disk cannot be added.
func importVolume(
	ctx context.Context, b Backend, name string, in api.VolumeImport, report func(api.Progress),
) (api.Volume, error) {
	if in.Standby == "" {
		return importIntoGroup(ctx, b, name, in, report)
	}

	standby, err := checkChoice(ctx, b.Disks, api.DiskChoice{Candidate: in.Standby, Erase: in.Erase}, 0)
	if err != nil {
		return api.Volume{}, err
	}

	v, err := importIntoGroup(ctx, b, name, in, report)
	if err != nil {
		return api.Volume{}, err
	}

	if err := standby.addTo(ctx, b.Disks, v); err != nil {
		err = fmt.Errorf("volume %s was imported, but has no standby disk: %w", v.Name, err)
		return api.Volume{}, api.Advise(err, "add one on the volume's page")
	}
	return v, nil
}

// importIntoGroup imports a volume, and first creates its group if the request asks for that.
func importIntoGroup(
	ctx context.Context, b Backend, name string, in api.VolumeImport, report func(api.Progress),
) (api.Volume, error) {
	create := func() (api.Volume, error) { return b.Importer.ImportVolume(ctx, name, in, report) }
	if !in.NewGroup {
		return create()
	}
	in.Group = cmp.Or(in.Group, name)
	return inNewGroup(ctx, b, in.Group, name, create)
}

// inNewGroup creates a group, and deletes it again if its first volume cannot be created.
func inNewGroup(ctx context.Context, b Backend, group, volume string, create func() (api.Volume, error)) (api.Volume, error) {
	if _, err := findVolume(ctx, b, volume); err == nil { // the group's name is usually taken too, but the user has not chosen that
		return api.Volume{}, api.At("name", fmt.Errorf("%w: volume %q exists", api.ErrConflict, volume))
	}
	if _, err := b.Groups.CreateGroup(ctx, api.GroupCreate{Name: group}); err != nil {
		return api.Volume{}, err
	}
	v, err := create()
	if err != nil {
		return api.Volume{}, afterUndo(err, "group "+group, b.Groups.DeleteGroup(context.WithoutCancel(ctx), group))
	}
	return v, nil
}

func checkNewVolume(in api.VolumeCreate) error {
	if in.Adopt == "" && (in.Size <= 0 || in.Size%int64(in.BlockSize) != 0) {
		err := fmt.Errorf("%w: a volume of %d bytes: want a multiple of its block of %d bytes, above 0", api.ErrInvalid, in.Size, in.BlockSize)
		return api.At("size", api.Advise(err, "write the size with its unit, such as 10G"))
	}
	return nil
}

// deleteIfUnwritten deletes a new volume, unless a host has been quick enough to use it.
func deleteIfUnwritten(ctx context.Context, b Backend, id string) error {
	if v, err := findVolume(ctx, b, id); err == nil && v.Host.WriteOps > 0 {
		return fmt.Errorf("%w: a host has written to it", api.ErrConflict)
	}
	return b.Volumes.DeleteVolume(ctx, id, false)
}

// afterUndo adds to the error of a creation that a part of it could not be undone.
func afterUndo(cause error, part string, undoErr error) error {
	if undoErr == nil {
		return cause
	}
	return fmt.Errorf("%w. The new %s remains: %v", cause, part, undoErr)
}
