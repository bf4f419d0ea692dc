package daemon

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/appliance/lab/demo"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func DemoCommand() *cobra.Command {
	opt := demo.Options{}
	var asJSON bool
	c := &cobra.Command{
		Use:   "demo",
		Short: "Show the main job: a volume, its writes, a disk that follows, compared byte by byte",
		Long: "Starts gateway and provider in one process on loopback in a temporary folder, writes a real file system and\n" +
			"everyday work on it through NBD, reads through iSCSI, waits until the disk has followed, and compares it with the\n" +
			"volume byte by byte. Exits with 6 when anything differs.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if !asJSON {
				opt.Out = c.OutOrStdout()
			}
			report, err := demo.Run(c.Context(), opt)
			if err != nil {
				return err
			}
			if !asJSON {
				return nil
			}
			return output.Print(c, true, report, nil)
		},
	}
	p := c.Flags()
	p.BoolVar(&asJSON, "json", false, "print JSON")
	p.StringVar(&opt.Folder, "keep", "", "keep everything in this `DIR` (default: a temporary folder, removed)")
	p.BoolVar(&opt.Hold, "hold", false, "stay up at the end, until interrupted, so that the page can be looked at")
	p.IntVar(&opt.Rounds, "rounds", 20, "rounds of small updates after the recorded ones")
	p.BoolVarP(&opt.Verbose, "verbose", "v", false, "log what the parts do, to the standard error")
	opt.Log = os.Stderr
	return c
}
