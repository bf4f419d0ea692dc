package restoregroup

import (
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/chain"
)

// InspectImages describes the disks on which a restore is to continue. paths maps volume names to
// disks. It changes nothing, and returns intercept.ErrImage or intercept.ErrInUse for a disk that
// cannot become a volume. The images of the volumes in own may be in use, because the restore
// closes them. Only a trusted device may be larger than its volume, because a machine may have used
// all of it.
func InspectImages(paths map[string]string, own []*intercept.Volume, trusted bool) ([]chain.Image, error) {
	var images []chain.Image
	for _, name := range slices.Sorted(maps.Keys(paths)) {
		image, err := inspectImage(paths[name], own)
		if err != nil {
			return nil, fmt.Errorf("disk of volume %s: %w", name, err)
		}
		if i := slices.IndexFunc(images, func(other chain.Image) bool { return sameFile(paths[other.Name], paths[name]) }); i >= 0 {
			return nil, fmt.Errorf("%w: %s is given for both volume %s and volume %s", intercept.ErrImage, paths[name], images[i].Name, name)
		}
		image.Name = name
		image.MayBeLarger = trusted && isBlockDevice(paths[name])
		images = append(images, image)
	}

	return images, nil
}

func inspectImage(path string, own []*intercept.Volume) (image chain.Image, err error) {
	if i := slices.IndexFunc(own, func(v *intercept.Volume) bool { return sameFile(v.Image(), path) }); i >= 0 {
		image.Size = own[i].Size()
	} else if image.Size, err = intercept.ImageSize(path); err != nil {
		return image, err
	}
	if image.Volume, err = disk.RecordedVolume(path); err != nil {
		return image, fmt.Errorf("%w: %w; remove that file if you are sure which volume the disk holds", intercept.ErrImage, err)
	}
	return image, nil
}

func isBlockDevice(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().Type() == os.ModeDevice
}

func sameFile(a, b string) bool {
	x, errA := os.Stat(a)
	y, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(x, y)
}
