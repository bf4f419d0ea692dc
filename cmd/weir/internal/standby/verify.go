package standby

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func VerifyCommand() *cobra.Command {
	r := &cli.Remote{}
	var repair bool
	c := &cobra.Command{
		Use: "verify [VOLUME]", Short: "Compare volumes on both sides, and their disks, byte for byte by hash", Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			var v workflow.Verification
			err := r.Do(func(d *client.Client) (err error) {
				defer b.Close()
				v.VerifyResult, err = verifyChosen(c, d, args, b.Report)
				if err == nil && repair {
					err = v.Repair(c.Context(), d, b.Report)
				}
				return err
			})
			if err != nil {
				return err
			}
			err = r.Print(c, v, func(p *output.Printer) { showVerify(p, v.VerifyResult); showRepairs(p, v.Repairs) })
			if !v.Equal {
				err = errors.Join(err, fmt.Errorf("%w: see above", api.ErrDiffers))
			}
			return err
		},
	}
	r.AddFlags(c)
	c.Flags().String("group", "", "compare the volumes of this `GROUP`")
	c.Flags().BoolVar(&repair, "repair", false, "write what differs on a disk from its point again; what the disk had there is saved")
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
	for _, v := range volumes {
		one, err := d.Verify(c.Context(), v.Name, report)
		if err != nil {
			return all, err
		}
		all = api.VerifyResult{Equal: all.Equal && one.Equal, Volumes: append(all.Volumes, one.Volumes...), Disks: append(all.Disks, one.Disks...)}
	}
	return all, nil
}

func showVerify(p *output.Printer, r api.VerifyResult) {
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
	}
	for _, d := range r.Disks {
		showDiskReport(p, d)
	}
}
