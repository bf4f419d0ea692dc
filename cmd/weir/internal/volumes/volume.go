package volumes

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// blockSizeHelp describes --block-size in every command that creates a volume.
const blockSizeHelp = "sector size, 512 or 4096 bytes (default: that of the image or source, else 512)"

// Command returns weir volume.
func Command() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use:   "volume",
		Short: "Manage volumes: create, import, list, resize, attach, delete",
		Example: "  weir volume create web 20G\n" +
			"  weir volume create web 20G --protect   # with its own group, a secret and a standby disk\n" +
			"  weir volume import shop /srv/export/shop.ova --trim",
	}
	r.AddFlags(c)
	blockSize := 0
	var image, from string
	source := &importFlags{}
	protection := &source.protection

	request := func(c *cobra.Command, args []string) (api.VolumeCreate, error) {
		in, err := volumeCreate(args, image, blockSize)
		if err != nil {
			return in, err
		}
		group, name, err := parseNewVolume(c, in.Name)
		if err != nil {
			return in, err
		}
		in.Group, in.Name = group, name
		return in, nil
	}

	zeroed := cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Volume, error) {
		in, err := request(c, args)
		if err != nil {
			return api.Volume{}, err
		}
		return d.CreateVolume(c.Context(), in)
	}, showVolume)

	create := &cobra.Command{
		Use:   "create NAME SIZE | create NAME --adopt PATH | create NAME --from SOURCE",
		Short: "Create an empty volume, or one from an existing image",
		Long: "Creates an empty volume. With --adopt, an existing raw image or block device on the gateway becomes the volume. It stays\n" +
			"where it is, and no other program may use it. Hosts can read and write while its content is replicated; weir volume show\n" +
			"reports the progress, and weir wait waits for the end.\n\n" +
			"With --from, the content is copied instead. See weir volume import.\n\n" +
			"If the gateway's iSCSI target listens on the network, the volume gets a CHAP secret, which the command prints once.\n" +
			"Otherwise it is closed to other computers and users. See weir volume access set.\n\n" + protectHelp,
		Args: cobra.RangeArgs(1, 2),
		Example: "  weir volume create web 20G\n" +
			"  weir volume create web 20G --protect   # with its own group, a secret and a standby disk\n" +
			"  weir volume create db --adopt /dev/vg0/db",
		Annotations: cli.Properties{Target: cli.SourceFirst}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			if err := protection.check(); err != nil {
				return err
			}

			switch {
			case from == "" && source.trim:
				return api.Advise(fmt.Errorf("%w: --trim is for a copy, made with --from", exit.ErrUsage), "to trim an adopted volume, run fstrim on its host")
			case protection.on && from == "":
				in, err := request(c, args)
				if err != nil {
					return err
				}
				return protection.run(c, r, in)
			case from == "":
				return zeroed(c, args)
			case len(args) > 1:
				return fmt.Errorf("%w: the size is that of the source", exit.ErrUsage)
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

	c.AddCommand(sensitivityCommand(r), writesCommand(r), create, importCommand(r), moveCommand(r), deleteCommand(r), accessCommand(r), attachCommand(r), detachCommand(),
		&cobra.Command{
			Use:         "list [GROUP]",
			Short:       "List volumes",
			Args:        cobra.MaximumNArgs(1),
			Example:     "  weir volume list",
			Annotations: cli.Properties{Target: cli.EachCluster}.Annotations(),
			RunE:        cli.Call(r, lookup.Volumes, render.Volumes),
		},
		&cobra.Command{
			Use:         "show VOLUME",
			Short:       "Show one volume and how to attach it",
			Args:        cobra.ExactArgs(1),
			Example:     "  weir volume show web",
			Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
			RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Volume, error) {
				volume, err := lookup.VolumeID(c.Context(), d, args[0])
				if err != nil {
					return api.Volume{}, err
				}
				return d.Volume(c.Context(), volume)
			}, showVolume),
		},
		&cobra.Command{
			Use:         "resize VOLUME SIZE | resize VOLUME +MORE",
			Short:       "Grow a volume to a size, or by an amount",
			Args:        cobra.ExactArgs(2),
			Example:     "  weir volume resize web +50G",
			Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
			RunE:        cli.Call(r, resizeVolume, showVolume),
		},
	)

	return c
}

// resizeVolume grows a volume to SIZE, or by +SIZE.
func resizeVolume(c *cobra.Command, d *client.Client, args []string) (api.Volume, error) {
	more, by := strings.CutPrefix(args[1], "+")
	n, err := cli.ParseSize(more)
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

// volumeCreate builds the request from the arguments of weir volume create.
func volumeCreate(args []string, image string, blockSize int) (api.VolumeCreate, error) {
	in := api.VolumeCreate{Name: args[0], BlockSize: blockSize}
	var err error
	switch {
	case len(args) == 2:
		in.Size, err = cli.ParseSize(args[1])
	case image == "" && strings.Contains(args[0], ":"): // NAME:SIZE is the syntax of weir up
		err = fmt.Errorf("%w: name and size are two arguments here; %s", exit.ErrUsage,
			api.Step("run", "weir volume create "+shell.Join(strings.Split(args[0], ":")...)))
	case image == "":
		err = fmt.Errorf("%w: the size is missing; %s", exit.ErrUsage,
			api.Steps(api.Step("run", "weir volume create NAME SIZE"), api.Step("or, to adopt an image, run", "weir volume create NAME --adopt PATH")))
	}

	if err == nil && image != "" {
		in.Adopt, err = filepath.Abs(image)
	}
	return in, err
}

// parseNewVolume returns the group and the name of a new volume, from GROUP/NAME or --group. An
// empty group means main.
func parseNewVolume(c *cobra.Command, arg string) (group, name string, err error) {
	var given []string
	group, name = lookup.SplitVolume(arg)
	if name != arg {
		given = []string{group}
	}
	group, err = lookup.NamedGroup(c, given)
	return group, name, err
}

func showVolume(p *output.Printer, v api.Volume) {
	p.Row("volume", v.Name)
	p.Row("id", v.ID)
	p.Row("group", p.Group(v.Group))

	if v.MovingTo != "" {
		p.Row("moving to", v.MovingTo)
	}

	p.Row("size", fmt.Sprintf("%s (%d bytes, blocks of %d)", output.Size(v.Size), v.Size, v.BlockSize))
	if v.Writes != "" {
		p.Row("writes", writesText(v.Writes))
	}

	p.Row("written", fmt.Sprintf("%s in %d writes", output.USize(v.Host.WrittenBytes), v.Host.WriteOps))
	p.Row("read", fmt.Sprintf("%s in %d reads", output.USize(v.Host.ReadBytes), v.Host.ReadOps))
	if v.Image != "" {
		p.Row("image", v.Image)
	}
	if f := v.FirstSync; f != nil {
		p.Row("first sync", render.FirstSyncText(f))
	}
	if v.Attach.NBD != "" {
		p.Row("attach NBD", v.Attach.NBD)
	}
	if v.Attach.ISCSI != "" {
		p.Row("attach iSCSI", v.Attach.ISCSI)
	}
	if v.Warning != "" {
		p.Message("warning", v.Warning)
	}

	for _, note := range v.Notes {
		p.Message("note", note)
	}

	showSecret(p, v)
	if len(v.Chunks) > 0 {
		p.Line("")
		render.Chunks(p, v.Chunks)
	}
}

// sensitivityCommand shows or sets how much effort the encoder spends on a volume.
func sensitivityCommand(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:         "sensitivity VOLUME [fast|balanced|thorough]",
		Short:       "Show or set how much processor time packaging spends to send fewer bytes",
		Args:        cobra.RangeArgs(1, 2),
		Example:     "  weir volume sensitivity web thorough",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Packaging, error) {
			if len(args) == 1 {
				return d.Packaging(c.Context(), args[0])
			}
			return d.SetPackaging(c.Context(), args[0], api.Packaging{Sensitivity: args[1]})
		}, func(p *output.Printer, v api.Packaging) { p.Line("%s", v.Sensitivity) }),
	}
}

// writesCommand shows or sets when writes are acknowledged.
func writesCommand(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use:   "writes VOLUME [stable|cached]",
		Short: "Show or set when a write is acknowledged: stable (safe) or cached (fast)",
		Args:  cobra.RangeArgs(1, 2),
		Long: "stable: a write is acknowledged when it is on the gateway's stable storage. Hosts lose nothing if the gateway loses\n" +
			"power.\n" +
			"cached: a write is acknowledged from memory, which is faster. If the gateway loses power, the writes since the last\n" +
			"flush are lost, and a host that keeps running does not notice. Never choose cached for ESXi, which does not flush.\n\n" +
			"The setting applies immediately, and survives a restart. The default for all volumes is the daemon's flag --writes.",
		Example:     "  weir volume writes scratch cached",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Writes, error) {
			if len(args) == 1 {
				return d.Writes(c.Context(), args[0])
			}
			return d.SetWrites(c.Context(), args[0], api.Writes{Writes: args[1]})
		}, func(p *output.Printer, v api.Writes) { p.Line("%s", v.Writes) }),
	}
}

func writesText(w string) string {
	if w == api.WritesCached {
		return "cached: acknowledged from memory, before they are on stable storage"
	}
	return "stable: on stable storage before they are acknowledged"
}

// moveCommand is weir volume move.
func moveCommand(r *cli.Remote) *cobra.Command {
	var in calls.ToVolume[api.VolumeMove]
	c := cli.FromCall(r, calls.MoveVolume, &in, showMoved, &cobra.Command{
		Use:   "move",
		Short: "Move a volume to another group while hosts use it",
		Long: "The volume is copied within the data directory, which needs enough free space. Replication continues meanwhile. The\n" +
			"volume keeps its identity, access rules and standby disks. Its earlier points stay with the old group, where VOLUME@NAME\n" +
			"finds them.\n\n" +
			"A move that is interrupted while it copies is undone. After the copy, it finishes in the background.",
		Example: "  weir volume move web --group shop",
		PreRunE: func(*cobra.Command, []string) error {
			if in.Body.Group == "" {
				return fmt.Errorf("%w: name the new group with --group GROUP", exit.ErrUsage)
			}
			return nil
		},
		Annotations: cli.Properties{
			Target: cli.TheGateway,
			AfterInterrupt: api.Step("A move that was still copying is undone. Otherwise it finishes in the background. To check, run",
				"weir volume show SUBJECT"),
		}.Annotations(),
	})

	c.Flags().StringVar(&in.Body.Group, "group", "", "the `GROUP` that it moves to")
	c.Flags().BoolVar(&in.Body.CopyImage, "copy-image", false, "for an adopted image: copy it into the data directory, and stop writing to it")
	return c
}

func showMoved(p *output.Printer, m api.VolumeMoved) {
	if m.From == "" {
		p.Line("%s is in group %s", m.Volume.Name, m.Volume.Group)
	} else {
		p.Line("moved %s from group %s to %s: %s copied, writes waited %.0f ms", m.Volume.Name, m.From, m.Volume.Group, output.Size(m.Copied), m.Held*1000)
	}
	for _, d := range m.Disks {
		p.Line("  standby disk %s is up to date", d.Place)
	}
	for _, w := range m.Warnings {
		p.Line("note: %s", w)
	}
}
