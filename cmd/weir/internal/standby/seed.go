package standby

import (
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// SeedCommand returns weir seed.
func SeedCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use:   "seed",
		Short: "Use carried disk images instead of the link: add, list, delete",
		Long: "A seed is an outdated image of a machine's disk. With a seed at a provider node, the first copy sends only the differences.\n" +
			"With a seed at a gateway, the restore or failback of a VM fetches only the differences.",
		Example: "  weir seed add /mnt/usb/web.qcow2 /mnt/usb/db.vmdk\n" +
			"  weir seed list\n" +
			"  weir seed delete 1",
	}

	r.AddFlags(c)
	c.AddCommand(addSeeds(r),
		cli.FromCall(r, calls.ListSeeds, nil, showSeeds, &cobra.Command{
			Use:         "list",
			Short:       "List the seeds, and how much of each was used",
			Example:     "  weir seed list",
			Annotations: cli.Properties{Target: cli.EachDaemon}.Annotations(),
		}),
		cli.FromCall(r, calls.DeleteSeed, nil, nil, &cobra.Command{
			Use:         "delete",
			Example:     "  weir seed delete 1",
			Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		}))

	return c
}

func addSeeds(r *cli.Remote) *cobra.Command {
	var in api.SeedAdd
	c := &cobra.Command{
		Use:   "add SOURCE...",
		Short: "Read carried images, so that their blocks need not cross the link",
		Args:  cobra.MinimumNArgs(1),
		Long: "SOURCE is the path of a disk image, archive or block device on the daemon's computer, or an NBD URI. Weir finds the machine\n" +
			"by the content. It never changes the source, which must stay in place until the machine is copied.\n\n" +
			"If the command is interrupted, repeat it. Files that were added and have not changed are not read again.",
		Example:     "  weir seed add /mnt/usb/web.qcow2 /mnt/usb/db.vmdk",
		Annotations: cli.Properties{Target: cli.TheNodeUnlessChosen}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, sources []string) (added api.SeedList, err error) {
			bar := output.NewBar(c.ErrOrStderr(), r.JSON)
			defer bar.Close()

			for _, in.Source = range sources {
				if !strings.Contains(in.Source, "://") {
					if in.Source, err = filepath.Abs(in.Source); err != nil {
						return added, err
					}
				}
				seed, err := client.Follow(c.Context(), d, calls.AddSeed, in, bar.Report)
				if err != nil {
					return added, err
				}
				added.Items = append(added.Items, seed)
			}

			return added, nil
		}, showAddedSeeds),
	}

	c.Flags().StringVar(&in.Format, "format", "", "QEMU's name for the image format, such as raw, qcow2 or vmdk (default: detected)")
	c.Flags().BoolVar(&in.Others, "with-backing", false, "also read the files that an image refers to, such as a backing file; use it only for images that you trust")
	c.Flags().StringVar(&in.Gateway, "gateway", "", "the only `GATEWAY` that may use the seeds (default: all)")
	return c
}

func showAddedSeeds(p *output.Printer, added api.SeedList) {
	showSeeds(p, added)
	p.Line("Keep the images in place until the machines are copied.")
	if last := added.Items[len(added.Items)-1]; last.Warning != "" { // it covers all seeds
		p.Line("warning: %s", last.Warning)
	}
}

func showSeeds(p *output.Printer, list api.SeedList) {
	if len(list.Items) == 0 {
		p.Line("There are no seeds.")
		return
	}

	p.Row("SEED", "SOURCE", "DATA", "USED", "GATEWAY", "EXPIRES")
	for _, s := range list.Items {
		p.Row(s.ID, s.Source, output.Size(s.DataBytes), output.Size(s.UsedBytes), output.OrDash(s.Gateway), output.Time(s.Expires))
	}

	for _, s := range list.Items {
		if s.Unpacked {
			p.Line("note: seed %s is compressed, so the data directory holds an unpacked copy until the seed is removed", s.ID)
		}
		if s.Problem != "" {
			p.Line("warning: seed %s cannot be read, so its data crosses the link: %s", s.ID, s.Problem)
		}
	}
}
