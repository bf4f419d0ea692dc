package operate

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/doctor"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// DoctorCommand returns weir doctor.
func DoctorCommand() *cobra.Command {
	var file, data string
	var asJSON, strict bool
	opt := doctor.Options{}
	c := &cobra.Command{
		Use: "doctor", Short: "Check this computer's kernel, limits, ports, clock, disk, certificates and permissions", Args: cobra.NoArgs,
		Long: "Run it as the daemon's user. The daemon does not have to be running. To measure how fast the disk syncs, the command\n" +
			"writes a small file in the data directory and removes it again.\n\n" +
			"The exit code is 1 if it finds an error, and with --strict also if it finds a warning.",
		Example: "  weir doctor --data /var/lib/weir --peer p1.example:8480",
		RunE: func(c *cobra.Command, _ []string) error {
			opt.Config = config.Default()
			if file != "" {
				if err := opt.Config.ReadFile(file); err != nil {
					return fmt.Errorf("%w: %w", exit.ErrUsage, err)
				}
			}
			if data != "" || opt.Config.Data == "" {
				opt.Config.Data = data
			}
			if opt.Config.Data == "" {
				opt.Config.Data = os.Getenv("WEIR_DATA")
			}
			found := doctor.Examine(c.Context(), opt)
			if err := output.Print(c, asJSON, found, func(p *output.Printer) { showFindings(p, found) }); err != nil {
				return err
			}
			if worst := doctor.Worst(found); worst == doctor.Error || strict && worst == doctor.Warning {
				return errors.New("something is wrong with this machine")
			}
			return nil
		},
	}
	f := c.Flags()
	f.StringVar(&file, "config", "", "`FILE` with the daemon's settings")
	f.StringVar(&data, "data", "", "data `DIR` of the daemon (WEIR_DATA)")
	f.StringSliceVar(&opt.Peers, "peer", nil, "`HOST:PORT` or URL of other admin ports whose clocks are compared; may be repeated")
	f.BoolVar(&asJSON, "json", false, "print JSON")
	f.BoolVar(&strict, "strict", false, "exit with 1 for warnings too")
	return c
}

func showFindings(p *output.Printer, all []doctor.Finding) {
	for _, f := range all {
		level := f.Level
		if level == doctor.Warning || level == doctor.Error {
			level = strings.ToUpper(level)
		}
		p.Row(level, f.Check, f.Text)
		for i, l := range api.AdviceLines(f.Action) {
			prefix := "    "
			if i == 0 {
				prefix = "do: "
			} else if l.Command {
				prefix += "  "
			}
			p.Row("", "", prefix+l.Text)
		}
	}
}

// SupportCommand returns weir support-bundle.
func SupportCommand() *cobra.Command {
	r := &cli.Remote{}
	var to string
	c := &cobra.Command{
		Use: "support-bundle", Short: "Collect status, configuration, events, metrics and stack traces in an archive without secrets", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			d, err := r.Connect()
			if err != nil {
				return err
			}
			defer d.Close()
			if to == "" {
				to = "weir-support-" + time.Now().UTC().Format("20060102T150405Z") + ".tar.gz"
			}
			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			defer b.Close()
			watch := func(in io.Reader) io.Reader { return b.Reader("gathering", 0, in) }
			if to == "-" {
				return d.SupportBundle(c.Context(), c.OutOrStdout(), watch)
			}
			if err := writeNewFile(to, func(w io.Writer) error { return d.SupportBundle(c.Context(), w, watch) }); err != nil {
				return err
			}
			return r.Print(c, map[string]string{"path": to}, func(p *output.Printer) {
				p.Line("%s: it contains names of volumes, hosts and files, but no secrets; review it before you send it", to)
			})
		},
	}
	r.AddFlags(c)
	c.Flags().StringVar(&to, "out", "", "`FILE` to write; - is the standard output (default: weir-support-TIME.tar.gz here)")
	return c
}

// writeNewFile creates a file with mode 0600 and removes it again if writing fails.
func writeNewFile(path string, write func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = errors.Join(write(f), f.Close())
	if err != nil {
		_ = os.Remove(path)
	}
	return err
}
