package operate

import (
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/doctor"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// DoctorCommand returns weir doctor.
func DoctorCommand() *cobra.Command {
	var file, data, sandbox string
	var asJSON, strict bool
	opt := doctor.Options{}
	c := &cobra.Command{
		Use:   "doctor",
		Short: "Check this computer's kernel, limits, ports, clock, disk, certificates and permissions",
		Args:  cobra.NoArgs,
		Long: "With the package, run it as root, without --data or --config. It then checks each service as its user and in its sandbox,\n" +
			"including everything that weir setup arranges, for which it briefly starts a paused VM.\n\n" +
			"Otherwise, run it as the daemon's user. The daemon does not have to be running. To measure how fast the disk syncs, the\n" +
			"command writes a small file in the data directory and removes it again.\n\n" +
			"The exit code is 1 if it finds an error, and with --strict also if it finds a warning.",
		Example: "  weir doctor\n  weir doctor --data /var/lib/weir --peer p1.example:8480",
		RunE: func(c *cobra.Command, _ []string) error {
			if sandbox != "" {
				role := service.Role(sandbox)
				return output.Print(c, true, doctor.ExamineInSandbox(c.Context(), role, appliance.PairDir(role.Data())), nil)
			}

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

			var found []doctor.Finding
			if file == "" && opt.Config.Data == "" && service.Manageable() && len(service.Configured()) > 0 {
				found = doctor.ExamineServices(c.Context(), opt.Peers)
			} else {
				found = doctor.Examine(c.Context(), opt)
			}

			if err := output.Print(c, asJSON, found, func(p *output.Printer) { render.Findings(p, found) }); err != nil {
				return err
			}
			if worst := doctor.Worst(found); worst == doctor.Error || strict && worst == doctor.Warning {
				return errors.New("something is wrong with this computer")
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
	f.StringVar(&sandbox, doctor.SandboxFlag, "", "print the findings from inside the sandbox of the service `ROLE`")
	f.Lookup(doctor.SandboxFlag).Hidden = true
	return c
}

// SupportCommand returns weir support-bundle.
func SupportCommand() *cobra.Command {
	r := &cli.Remote{}
	var to string
	c := &cobra.Command{
		Use:         "support-bundle",
		Short:       "Collect status, configuration, events, metrics and stack traces in an archive without secrets",
		Args:        cobra.NoArgs,
		Example:     "  weir support-bundle --out support.tar.gz",
		Annotations: cli.Properties{Target: cli.TheNodeUnlessChosen}.Annotations(),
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
