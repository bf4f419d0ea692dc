package volumes

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/target/shell"
)

// importMachine stores the machine of an OVA from which a volume was just imported, and returns
// notes for the operator. For any other source it does nothing. The volume is complete, so a
// problem with the definition does not fail the import.
func importMachine(ctx context.Context, g *group.Group, volume, source string) []string {
	if strings.Contains(source, "://") {
		return nil
	}

	file, member := importer.Split(source)
	descriptor, err := importer.Descriptor(file, machinedef.FileBytesMax+1)
	if err == nil && descriptor == nil {
		return nil
	}

	var im machinedef.Imported
	if err == nil {
		im, err = machinedef.Parse(descriptor)
	}
	if err == nil {
		im.Dropped, err = bindDisk(ctx, g, im, volume, path.Base(member))
	}

	command := "weir group machine " + shell.Word(g.Name)
	if err != nil {
		return []string{api.Step(fmt.Sprintf("the machine definition of the OVA was not stored: %v; to set one, run", err), command+" --from FILE")}
	}

	notes := []string{api.Step("the machine definition of the OVA is stored with the group; to see it, run", command)}
	for _, dropped := range im.Dropped {
		notes = append(notes, "dropped from the descriptor, "+dropped)
	}

	return notes
}

// bindDisk makes volume the disk of im that is stored in the file member, and stores the
// definition. Until the other disks are imported, their files stand in for their volumes' names. It
// returns what was dropped, unless an earlier import has reported that.
func bindDisk(ctx context.Context, g *group.Group, im machinedef.Imported, volume, member string) (dropped []string, err error) {
	def := im.Definition
	withFile := slices.DeleteFunc(slices.Clone(im.Sources), func(s machinedef.DiskSource) bool { return s.File == "" })
	if len(withFile) == 1 {
		member = path.Base(withFile[0].File)
	}

	if len(g.Path.Volumes()) == 1 {
		for i, s := range im.Sources {
			def.Disks[i].Volume = s.Device
			if s.File != "" {
				def.Disks[i].Volume = path.Base(s.File)
			}
		}
		dropped = im.Dropped
	} else {
		stored, _, err := g.Machine(ctx)
		if err != nil {
			return nil, err
		}
		def, _ = machinedef.Decode(stored) // without a definition, no disk matches below
	}

	i := slices.IndexFunc(def.Disks, func(d machinedef.Disk) bool { return d.Volume == member })
	if i < 0 && len(g.Path.Volumes()) == 1 {
		return nil, fmt.Errorf("its descriptor has no disk in the file %q", member)
	} else if i < 0 || member != volume && group.VolumeIn(g.Path, member) != nil {
		return nil, fmt.Errorf("group %s already has the volumes of another machine", g.Name)
	}

	def.Disks[i].Volume = volume
	if v := group.VolumeIn(g.Path, volume); v != nil && v.BlockSize() > 512 {
		def.Disks[i].BlockSize = 0 // the import has found, or was given, another sector size
	}

	_, err = g.SealMachine(ctx, def)
	return dropped, err
}
