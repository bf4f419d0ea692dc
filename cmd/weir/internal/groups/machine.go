package groups

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// machineOptions holds the flags of weir group machine.
type machineOptions struct {
	from, point string
	disks       []string
	dryRun      bool
}

// machineResult is the result of weir group machine.
type machineResult struct {
	api.Machine
	Dropped []string `json:"dropped,omitempty"`
}

// groupMachine shows or sets the machine definition of a group.
func groupMachine(r *cli.Remote) *cobra.Command {
	var o machineOptions
	c := &cobra.Command{
		Use:   "machine [GROUP]",
		Short: "Show or set the hardware of a group's machine",
		Args:  cobra.MaximumNArgs(1),
		Long: "The definition is stored with the group's recovery points, so each point boots with the hardware that it had. The command\n" +
			"prints YAML, which you can edit and give to --from. That flag also reads libvirt XML, OVF, VMX and a Proxmox VE .conf,\n" +
			"and lists what it cannot keep. If a file is refused, the previous definition stays in force.",
		Example:     "  weir group machine db\n  virsh dumpxml db | weir group machine db --from -\n  weir group machine db --from db.vmx --disk scsi0:0=db-os --disk scsi0:1=db-data",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			if o.from == "" && (o.dryRun || len(o.disks) > 0) {
				return fmt.Errorf("%w: --disk and --dry-run need --from", exit.ErrUsage)
			}

			return r.Do(func(d *client.Client) error {
				result, err := o.run(c, d, args)
				if err != nil {
					return err
				}
				if r.JSON {
					return r.Print(c, result, nil)
				}
				return o.show(c.OutOrStdout(), result)
			})
		},
	}

	f := c.Flags()
	f.StringVar(&o.from, "from", "", "set the definition from `FILE`, or from the standard input with -")
	f.StringArrayVar(&o.disks, "disk", nil, "`DEVICE=VOLUME`: the volume that holds a disk of the file, or none; the device nvram is the UEFI variables")
	f.BoolVar(&o.dryRun, "dry-run", false, "only show what --from would store")
	f.StringVar(&o.point, "point", "", "show the definition of the recovery point with this name or number, or of this time (`POINT`)")
	c.MarkFlagsMutuallyExclusive("from", "point")
	return c
}

func (o *machineOptions) run(c *cobra.Command, d *client.Client, args []string) (out machineResult, err error) {
	group, err := lookup.Group(c, d, args)
	if err != nil {
		return out, err
	}

	if o.from == "" {
		point, err := lookup.PointOfGroup(c, d, group, o.point)
		if err != nil {
			return out, err
		}

		out.Machine, err = d.Machine(c.Context(), api.MachineRequest{Group: group, Point: point})
		return out, err
	}

	im, err := o.read(c)
	if err != nil {
		return out, err
	}

	volumes, err := lookup.Volumes(c, d, []string{group})
	if err != nil {
		return out, err
	}

	def, err := o.bind(im, volumes)
	if err != nil {
		return out, err
	}

	def.Warnings, out.Dropped = im.Warnings(), im.Dropped
	if im.VariablesFile != "" && def.UEFIVariables == "" {
		out.Dropped = append(out.Dropped, fmt.Sprintf("the UEFI variables in %q; to keep them, import that file as a volume and add --disk nvram=VOLUME", im.VariablesFile))
	}

	if o.dryRun {
		out.Machine = api.Machine{Group: group, Source: api.MachineStored, Definition: def}
		return out, nil
	}

	out.Machine, err = d.SetMachine(c.Context(), group, def)
	return out, err
}

func (o *machineOptions) read(c *cobra.Command) (machinedef.Imported, error) {
	in, name := c.InOrStdin(), "standard input"
	if o.from != "-" {
		f, err := os.Open(o.from)
		if err != nil {
			return machinedef.Imported{}, fmt.Errorf("%w: %w", exit.ErrUsage, err)
		}
		defer f.Close()
		in, name = f, o.from
	}

	text, err := io.ReadAll(io.LimitReader(in, machinedef.FileBytesMax+1))
	if err != nil {
		return machinedef.Imported{}, fmt.Errorf("%w: %w", exit.ErrUsage, err)
	}

	im, err := machinedef.Parse(text)
	if errors.Is(err, api.ErrInvalid) {
		err = fmt.Errorf("%w: %s: %s", api.ErrInvalid, name, api.ProblemOf(err).Cause())
	}
	return im, err
}

func (o *machineOptions) bind(im machinedef.Imported, volumes []api.Volume) (api.MachineDefinition, error) {
	var names []string
	for _, v := range volumes {
		names = append(names, v.Name)
	}

	chosen := map[string]string{}
	for _, flag := range o.disks {
		device, volume, _ := strings.Cut(flag, "=")
		if _, twice := chosen[device]; twice || volume == "" {
			return api.MachineDefinition{}, fmt.Errorf("%w: --disk %q: want DEVICE=VOLUME, once for each device", exit.ErrUsage, flag)
		}
		if chosen[device] = volume; volume == "none" && !slices.Contains(names, volume) {
			chosen[device] = ""
		}
	}

	return im.Bind(names, chosen)
}

// show prints the definition as YAML, and everything else as comments.
func (o *machineOptions) show(w io.Writer, m machineResult) error {
	text, err := machinedef.FormatYAML(m.Definition)
	if err != nil {
		return err
	}

	comments := slices.Clone(m.Notes)
	if o.from == "" {
		comments = append(comments, m.Definition.Warnings...)
	}

	for _, dropped := range m.Dropped {
		comments = append(comments, "dropped: "+dropped)
	}

	switch {
	case o.dryRun:
		comments = append(comments, "nothing was changed")
	case m.Pending:
		comments = append(comments, "the provider does not have this definition yet; it is sent with the next recovery point")
	case o.from != "":
		comments = append(comments, "stored with the recovery points of group "+m.Group+" from now on")
	}

	for _, comment := range comments {
		text += "# " + output.OneLine(comment) + "\n"
	}

	_, err = io.WriteString(w, text)
	return err
}
