package chain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
)

// Image describes an existing disk on which a restore is to continue one volume of a group.
type Image struct {
	Name   string         // of the volume
	Size   int64          // of the disk, in bytes
	Volume ident.VolumeID // the volume that the disk is recorded to hold; zero if there is no record

	MayBeLarger bool // the disk is a block device, of which the volume may take only the beginning
}

// MatchImages returns an error unless each volume has exactly one image, of its size, that is not
// recorded to hold another volume. A Partial volume is not restored, and needs no image. The error
// has no kind.
func MatchImages(volumes []VolumeState, images []Image) error {
	volumes = slices.DeleteFunc(slices.Clone(volumes), func(v VolumeState) bool { return v.Partial || ident.IsIncoming(v.Name) })
	var names []string
	for _, v := range volumes {
		names = append(names, v.Name)
	}

	for _, image := range images {
		if !slices.Contains(names, image.Name) {
			return fmt.Errorf("a disk is given for volume %.64q, but the group's volumes are: %s", image.Name, strings.Join(names, ", "))
		}
	}

	for _, v := range volumes {
		i := slices.IndexFunc(images, func(image Image) bool { return image.Name == v.Name })
		if i < 0 {
			return fmt.Errorf("no disk is given for volume %s; give one for each of: %s", v.Name, strings.Join(names, ", "))
		}
		if err := images[i].match(v, volumes); err != nil {
			return err
		}
	}

	return nil
}

func (image Image) match(v VolumeState, group []VolumeState) error {
	if !image.Volume.IsZero() && !image.Volume.SameLineage(v.Volume) {
		holds := "a volume outside this group, " + image.Volume.String()
		if i := slices.IndexFunc(group, func(other VolumeState) bool { return other.Volume.SameLineage(image.Volume) }); i >= 0 {
			holds = "volume " + group[i].Name
		}
		return fmt.Errorf("the disk that is given for volume %s is recorded to hold %s; check the paths, and if the record is out of date, "+
			"remove the file beside the disk whose name ends in .weir", v.Name, holds)
	}

	tooLarge := image.Size > v.Size && !image.MayBeLarger
	if image.Size < v.Size || tooLarge {
		return fmt.Errorf("the disk that is given for volume %s has %d bytes, but the volume has %d", v.Name, image.Size, v.Size)
	}
	return nil
}
