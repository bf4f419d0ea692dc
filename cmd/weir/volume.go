package main

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// blockSizeHelp is that of the flag wherever a volume is made.
const blockSizeHelp = "logical block, 512 or 4096 bytes (default: that of the image or source, else 512)"

func volumeCommand() *cobra.Command {
	r := &remote{}
	c := &cobra.Command{Use: "volume", Short: "Volumes: create, import, list, show, resize, delete, access, attach, detach"}
	r.flags(c)
	blockSize := 0
	var image, from string
	source := &importing{}
	zeroed := calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.Volume, error) {
		in, err := volumeCreate(args, image, blockSize)
		if err == nil {
			in.Group, in.Name, err = newVolume(c, in.Name)
		}
		if err != nil {
			return api.Volume{}, err
		}
		return d.CreateVolume(c.Context(), in)
	}, showVolume)
	create := &cobra.Command{
		Use: "create NAME SIZE | create NAME --adopt PATH | create NAME --from SOURCE", Short: "Make a volume of zeroes, or of an existing image",
		Long: "Make a volume of zeroes, or with --adopt one that goes on with an existing raw image or block device of the gateway.\n" +
			"The image stays where it is and is the volume from then on; nobody else may use it. Its content goes to the provider\n" +
			"while hosts already read and write: weir volume show and weir status say how far that is, weir wait waits for it.\n" +
			"With --from the content is copied: see weir volume import.",
		Args: cobra.RangeArgs(1, 2),
		RunE: func(c *cobra.Command, args []string) error {
			switch {
			case from == "" && source.trim:
				return api.Advise(fmt.Errorf("%w: --trim is for a copy, made with --from", errUsage), "to trim an adopted volume, run fstrim on its host")
			case from == "":
				return zeroed(c, args)
			case len(args) > 1:
				return fmt.Errorf("%w: the size is that of the source", errUsage)
			}
			source.blockSize = blockSize
			return source.run(c, r, args[0], from)
		},
	}
	create.Flags().StringVar(&image, "adopt", "", "raw image or block device that becomes the volume")
	source.flags(create)
	create.Flags().StringVar(&from, "from", "", "NBD URI, image or block device whose content is copied into the volume")
	create.MarkFlagsMutuallyExclusive("adopt", "from")
	create.Flags().IntVar(&blockSize, "block-size", 0, blockSizeHelp)
	var force, drop bool
	remove := &cobra.Command{
		Use: "delete VOLUME", Short: "Remove a volume with its content on the gateway; points that contain it stay", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if !force {
				return api.Advise(fmt.Errorf("%w: the content of volume %s on this gateway will be gone", errUsage, args[0]), "add --yes if that is meant")
			}
			return r.do(func(d *client.Client) error { return d.DeleteVolume(c.Context(), args[0], drop) })
		},
	}
	remove.Flags().BoolVar(&force, "yes", false, "yes, remove it")
	remove.Flags().BoolVar(&drop, "drop-sessions", false, "end the sessions of clients that are attached")
	c.AddCommand(sensitivityCommand(r), writesCommand(r), create, importCommand(r), revertCommand(r), moveCommand(r), remove, accessCommand(r), attachCommand(r), detachCommand(),
		&cobra.Command{Use: "list [GROUP]", Short: "List volumes", Args: cobra.MaximumNArgs(1), RunE: calling(r, volumesOf, showVolumes)},
		&cobra.Command{Use: "show VOLUME", Short: "Show one volume and how to attach it", Args: cobra.ExactArgs(1),
			RunE: calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.Volume, error) {
				volume, err := volumeID(c.Context(), d, args[0])
				if err != nil {
					return api.Volume{}, err
				}
				return d.Volume(c.Context(), volume)
			}, showVolume)},
		&cobra.Command{Use: "resize VOLUME SIZE | resize VOLUME +MORE", Short: "Grow a volume, to a size or by one", Args: cobra.ExactArgs(2),
			RunE: calling(r, resizeVolume, showVolume)},
	)
	return c
}

// resizeVolume grows a volume to a size, or with a plus by one.
func resizeVolume(c *cobra.Command, d *client.Client, args []string) (api.Volume, error) {
	more, by := strings.CutPrefix(args[1], "+")
	n, err := parseSize(more)
	if err != nil {
		return api.Volume{}, err
	}
	if by {
		v, err := d.Volume(c.Context(), args[0])
		if err != nil {
			return v, err
		}
		n += v.Size
	}
	return d.ResizeVolume(c.Context(), args[0], n)
}

// volumeCreate is what the arguments of volume create ask for.
func volumeCreate(args []string, image string, blockSize int) (api.VolumeCreate, error) {
	in := api.VolumeCreate{Name: args[0], BlockSize: blockSize}
	var err error
	switch {
	case len(args) == 2:
		in.Size, err = parseSize(args[1])
	case image == "" && strings.Contains(args[0], ":"): // as weir up has it
		err = fmt.Errorf("%w: name and size are two arguments here: weir volume create %s", errUsage, strings.ReplaceAll(args[0], ":", " "))
	case image == "":
		err = fmt.Errorf("%w: the size is missing; usage: weir volume create NAME SIZE, or weir volume create NAME --adopt PATH", errUsage)
	}
	if err == nil && image != "" {
		in.Adopt, err = filepath.Abs(image)
	}
	return in, err
}

// newVolume reads the name of a volume that is to be made, with its group: GROUP/NAME, or --group. "" is main.
func newVolume(c *cobra.Command, arg string) (group, name string, err error) {
	var given []string
	if group, name = splitVolume(arg); name != arg {
		given = []string{group}
	}
	group, err = namedGroup(c, given)
	return group, name, err
}

func showVolume(p *printer, v api.Volume) {
	p.row("volume", v.Name)
	p.row("id", v.ID)
	p.row("group", v.Group)
	if v.MovingTo != "" {
		p.row("moving to", v.MovingTo)
	}
	p.row("size", fmt.Sprintf("%s (%d bytes, blocks of %d)", size(v.Size), v.Size, v.BlockSize))
	if v.Writes != "" {
		p.row("writes", writesText(v.Writes))
	}
	p.row("written", fmt.Sprintf("%s in %d writes", usize(v.Host.WrittenBytes), v.Host.WriteOps))
	p.row("read", fmt.Sprintf("%s in %d reads", usize(v.Host.ReadBytes), v.Host.ReadOps))
	if v.Image != "" {
		p.row("image", v.Image)
	}
	if f := v.FirstSync; f != nil {
		p.row("first sync", firstSync(f))
	}
	if v.Attach.NBD != "" {
		p.row("attach NBD", v.Attach.NBD)
	}
	if v.Attach.ISCSI != "" {
		p.row("attach iSCSI", v.Attach.ISCSI)
	}
	if len(v.Chunks) > 0 {
		p.line("")
		showChunks(p, v.Chunks)
	}
}

// sensitivityCommand shows or sets how hard packaging looks at a volume.
func sensitivityCommand(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "sensitivity VOLUME [fast|balanced|thorough]", Short: "Show or set how hard packaging looks for fewer bytes", Args: cobra.RangeArgs(1, 2),
		RunE: calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.Packaging, error) {
			if len(args) == 1 {
				return d.Packaging(c.Context(), args[0])
			}
			return d.SetPackaging(c.Context(), args[0], api.Packaging{Sensitivity: args[1]})
		}, func(p *printer, v api.Packaging) { p.line("%s", v.Sensitivity) }),
	}
}
