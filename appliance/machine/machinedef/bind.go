package machinedef

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// VariablesDevice is the name under which Bind takes the volume of the UEFI variables.
const VariablesDevice = "nvram"

// Bind gives each disk of im one of a group's volumes, and returns the complete definition. chosen
// gives volumes by device, and an empty name there leaves the disk out. Any other disk gets the
// volume that is named like its file, or whose name ends with its device. If one disk and one
// volume remain, they belong together. Bind never guesses from the order, because a machine with
// swapped disks does not boot.
func (im Imported) Bind(volumes []string, chosen map[string]string) (Definition, error) {
	d := im.Definition
	d.Disks = slices.Clone(d.Disks)

	for _, device := range slices.Sorted(maps.Keys(chosen)) {
		i := slices.IndexFunc(im.Sources, func(s DiskSource) bool { return s.Device == device })
		switch {
		case i >= 0:
			d.Disks[i].Volume = chosen[device]
		case device == VariablesDevice:
			d.UEFIVariables = chosen[device]
		default:
			return Definition{}, fmt.Errorf("%w: the file has no disk %q; its disks are: %s", api.ErrInvalid, device, im.devices())
		}
	}

	free := func() []string {
		return slices.DeleteFunc(slices.Clone(volumes), func(name string) bool {
			return name == d.UEFIVariables || slices.ContainsFunc(d.Disks, func(x Disk) bool { return x.Volume == name })
		})
	}

	var open []int
	for i, source := range im.Sources {
		if _, decided := chosen[source.Device]; decided || d.Disks[i].Volume != "" {
			continue
		}
		if matches := slices.DeleteFunc(free(), func(name string) bool { return !source.suggests(name) }); len(matches) == 1 {
			d.Disks[i].Volume = matches[0]
		} else {
			open = append(open, i)
		}
	}

	if left := free(); len(open) == 1 && len(left) == 1 {
		d.Disks[open[0]].Volume = left[0]
	} else if len(open) > 0 {
		return Definition{}, im.unboundError(open, left)
	}

	d.Disks = slices.DeleteFunc(d.Disks, func(x Disk) bool { return x.Volume == "" })
	return d, Validate(d)
}

// suggests reports whether the names indicate that a volume holds the disk.
func (s DiskSource) suggests(volume string) bool {
	file := s.File[strings.LastIndexAny(s.File, `/\:`)+1:]
	return volume == file || volume == strings.TrimSuffix(file, path.Ext(file)) || strings.HasSuffix(volume, "-"+s.Device)
}

func (im Imported) devices() string {
	var names []string
	for _, s := range im.Sources {
		names = append(names, s.Device)
	}
	return strings.Join(names, ", ")
}

func (im Imported) unboundError(open []int, free []string) error {
	var disks, flags []string
	for _, i := range open {
		s := im.Sources[i]
		disks, flags = append(disks, fmt.Sprintf("%s (%q)", s.Device, s.File)), append(flags, "--disk "+shell.Word(s.Device+"=VOLUME"))
	}
	left := "no volume of the group is left"
	if len(free) > 0 {
		left = "the volumes that are left are " + strings.Join(free, ", ")
	}
	return api.Advise(fmt.Errorf("%w: the file does not show which volume holds disk %s; %s", api.ErrInvalid, strings.Join(disks, ", "), left),
		"add %s; instead of a volume, the word none leaves a disk out", strings.Join(flags, " "))
}
