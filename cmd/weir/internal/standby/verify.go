package standby

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/partial"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// VerifyCommand returns weir verify.
func VerifyCommand() *cobra.Command {
	r := &cli.Remote{}
	var repair bool
	c := &cobra.Command{
		Use:   "verify [VOLUME]",
		Short: "Check that the gateway, the provider and the standby disks hold the same data",
		Args:  cobra.MaximumNArgs(1),
		Long:  "The exit code is 6 if data differs, and otherwise 3 if a protected machine could not be compared with its copy.",
		Example: "  weir verify\n" +
			"  weir verify web --repair",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			var v workflow.Verification
			err := r.Do(func(d *client.Client) (err error) {
				defer b.Close()
				v.VerifyResult, err = verifyChosen(c, d, args, b.Report)
				if !repair {
					return partial.Join(err)
				}
				return partial.Join(err, v.RepairVolumes(c.Context(), d, b.Report), v.Repair(c.Context(), d, b.Report))
			})

			err = r.PrintPartial(c, v, err, func(p *output.Printer) {
				showVerify(p, v.VerifyResult)
				showVolumeRepairs(p, v.VolumeRepairs)
				showRepairs(p, v.Repairs)
			})

			return cmp.Or(err, exit.VerifyError(v.VerifyResult))
		},
	}

	r.AddFlags(c)
	c.Flags().String("group", "", "compare the volumes of this `GROUP`")
	c.Flags().BoolVar(&repair, "repair", false, "copy the blocks that differ from the side that is right, and save the content that they replace")
	return c
}

// verifyChosen compares one volume, those of --group, or all.
func verifyChosen(c *cobra.Command, d *client.Client, args []string, report func(api.Progress)) (all api.VerifyResult, err error) {
	if !c.Flags().Changed("group") {
		return d.Verify(c.Context(), strings.Join(args, ""), report)
	}
	if len(args) > 0 {
		return all, lookup.ErrVolumeOrGroup
	}

	volumes, err := lookup.Volumes(c, d, nil)
	if err != nil {
		return all, err
	}

	all.Equal = true

	var errs []error
	for _, v := range volumes {
		one, err := d.Verify(c.Context(), v.Name, report)
		if err != nil {
			errs = append(errs, fmt.Errorf("volume %s: %w", v.Name, err))
		}
		if c.Context().Err() != nil {
			return all, cmp.Or(err, c.Context().Err())
		}

		all = api.VerifyResult{
			Equal:    all.Equal && one.Equal,
			Volumes:  append(all.Volumes, one.Volumes...),
			Disks:    append(all.Disks, one.Disks...),
			Machines: append(all.Machines, one.Machines...),
		}
	}

	return all, partial.Join(errs...)
}

func showVerify(p *output.Printer, r api.VerifyResult) {
	for _, m := range slices.Compact(slices.Clone(r.Machines)) {
		showMachine(p, m)
	}

	for _, v := range r.Volumes {
		verdict := "equal on both sides"
		if !v.Equal {
			verdict = "DIFFERS"
		}

		p.Row("volume "+v.Volume, "point", v.Point.End, verdict, v.Gateway)
		if v.Error != "" {
			p.Line("  %s", v.Error)
		}
		if !v.Equal {
			p.Line("  provider: %s", strings.Join(v.Provider, ", "))
		}

		showRanges(p, v.Differ)
		showRightSide(p, v.Right)
	}

	for _, d := range r.Disks {
		showDiskReport(p, d)
	}
}

func showMachine(p *output.Printer, m api.VerifyMachine) {
	switch {
	case m.Damaged:
		p.Line("machine %s DIFFERS from its copy: %s", m.Machine, m.Error)
	case m.Error != "":
		p.Line("machine %s was NOT COMPARED in full with its copy: %s", m.Machine, m.Error)
	case m.Equal:
		p.Line("machine %s equals its copy", m.Machine)
	default:
		p.Line("machine %s DIFFERED from its copy, which is repaired now", m.Machine)
	}

	if m.Suspect != nil {
		p.Line("  %s", m.Suspect.Text())
	}
}

func showRightSide(p *output.Printer, r *api.RightSide) {
	if r == nil {
		return
	}
	if r.Gateway > 0 {
		p.Line("  the gateway is right for %d bytes; --repair sends them to the provider", r.Gateway)
	}
	if r.Provider > 0 {
		p.Line("  the provider is right for %d bytes; --repair copies them to the gateway", r.Provider)
	}

	if r.Neither > 0 {
		render.Advice(p, "  ", api.Step(fmt.Sprintf("%d bytes are lost on both sides, and cannot be read until they are overwritten; to list them, run", r.Neither),
			"weir scrub"))
	}
}

func showVolumeRepairs(p *output.Printer, list []api.VolumeRepair) {
	for _, r := range list {
		if r.After.Equal {
			p.Line("volume %s is repaired: equal on both sides at point %d", r.After.Volume, r.After.Point.End)
		} else {
			p.Line("volume %s STILL DIFFERS after the repair", r.After.Volume)
			showRanges(p, r.After.Differ)
		}

		if r.Snapshot != "" {
			p.Line("  the provider's earlier content is in the snapshot %s", r.Snapshot)
		}
		if r.Saved != "" {
			p.Line("  the image's earlier content is in %s on the gateway", r.Saved)
		}
	}
}

// ScrubCommand returns weir scrub.
func ScrubCommand() *cobra.Command {
	r := &cli.Remote{}
	var rate string
	c := &cobra.Command{
		Use:   "scrub",
		Short: "Read all stored data, repair damage, and list what is lost",
		Args:  cobra.NoArgs,
		Long: "The gateway reads its volumes and repairs damaged blocks from the provider. Then every provider node reads its packs and its index,\n" +
			"and repairs damage from another replica or from the gateway. Damage that cannot be repaired is listed by volume and range.\n\n" +
			"The exit code is 6 if damage remains, and otherwise 3 if a node or the bucket could not be read.",
		Example:     "  weir scrub --rate 50M",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: func(c *cobra.Command, _ []string) error {
			var limit int64
			if rate != "" {
				var err error
				if limit, err = cli.ParseSize(rate); err != nil {
					return err
				}
			}

			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			var v api.ScrubResult
			err := r.Do(func(d *client.Client) (err error) {
				defer b.Close()
				v, err = d.Scrub(c.Context(), limit, b.Report)
				return partial.Join(err)
			})
			return cmp.Or(r.PrintPartial(c, v, err, func(p *output.Printer) { showScrub(p, v) }), scrubError(v))
		},
	}

	r.AddFlags(c)
	c.Flags().StringVar(&rate, "rate", "", "bytes per second that each node may read, for example `50M` (default: no limit)")
	return c
}

// scrubError returns the error that gives a scrub its exit code. A node that could not be read is
// no evidence of damage.
func scrubError(r api.ScrubResult) error {
	switch {
	case r.Sound:
		return nil
	case slices.ContainsFunc(r.Nodes, func(n api.ScrubNode) bool { return len(n.Damages) > 0 || n.DisksFailed > 0 }), len(r.Clones) > 0,
		slices.ContainsFunc(r.Volumes, func(v api.ScrubVolume) bool { return v.LostBytes > 0 }):
		return fmt.Errorf("%w: see above", api.ErrDiffers)
	}
	return api.Advise(fmt.Errorf("%w: the scrub found no damage, but could not read everything", api.ErrUnavailable),
		"run it again when all nodes and the bucket are reachable")
}

func showScrub(p *output.Printer, r api.ScrubResult) {
	for _, v := range r.Volumes {
		if v.LostBytes > 0 {
			p.Line("volume %s is DAMAGED on the gateway: %d bytes cannot be read until they are overwritten", v.Volume, v.LostBytes)
		}
		for _, lost := range v.Lost {
			p.Line("  lost: %d bytes at %d", lost.Len, lost.Off)
		}
		for _, path := range v.LostFiles {
			p.Line("  affected file: %s", path)
		}
	}

	for _, fault := range r.Clones {
		p.Line("%s", fault)
	}

	for _, n := range r.Nodes {
		verdict := "sound"
		switch {
		case n.Error != "":
			verdict = "NOT READ"
		case len(n.Damages) > 0 || n.DisksFailed > 0:
			verdict = "DAMAGED"
		}

		p.Row("node "+n.Node, fmt.Sprintf("%d packs", n.Packs), output.USize(n.Bytes), verdict)
		if n.Repaired > 0 {
			p.Line("  %s were damaged and are repaired from another copy at the provider", output.USize(n.Repaired))
		}
		if n.DisksRepaired > 0 {
			p.Line("  %s of standby disks were damaged, and were written again", output.USize(n.DisksRepaired))
		}
		if n.JournalDamaged > 0 {
			p.Line("  damaged points that were removed from its journal: %d; the stored points are not affected", n.JournalDamaged)
		}

		if n.DisksFailed > 0 {
			render.Advice(p, "  ", api.Step(fmt.Sprintf("standby disks that cannot be read or differ from their points: %d; for details, run", n.DisksFailed),
				"weir disk list"))
		}

		if n.Mended > 0 {
			p.Line("  %s were damaged and are repaired from the gateway's own content", output.USize(n.Mended))
		}
		if n.Error != "" {
			p.Line("  %s", n.Error)
		}

		for _, d := range n.Damages {
			p.Line("  volume %s: %d bytes at %d, in the points %v: %s", d.Volume, d.Range.Len, d.Range.Off, d.Points, d.Error)
		}

		if n.Omitted > 0 {
			p.Line("  and %d more", n.Omitted)
		}
	}
}
