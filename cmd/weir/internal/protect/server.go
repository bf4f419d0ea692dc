package protect

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/appliance/protect/server"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/textfile"
)

type serverFlags struct {
	given                             server.Settings
	disks                             []string
	tokenFile, ca                     string
	check, remove, run, thaw, freezer bool
	prepare, unprepare                bool
	verbose, json                     bool
}

// serverCommand returns weir protect server.
func serverCommand() *cobra.Command {
	var f serverFlags
	c := &cobra.Command{
		Use:   "server NAME",
		Short: "Protect the Linux server on which this command runs",
		Args:  f.checkArgs,
		RunE:  f.execute,
		Long: "Run this as root on the server. It installs an agent that copies the server's disks to a gateway while the server keeps running.\n" +
			"To get the complete command, run weir protect enroll NAME at the gateway. Run it again to change a setting or to add a disk;\n" +
			"the settings that you leave out are kept.",
		Example: "  weir protect server --check\n  weir protect server --prepare\n" +
			"  weir protect server db --gateway https://gateway:8480 --token-file token --ca ca.crt\n" +
			"  weir protect server db --max-pause 1s\n  weir protect server --remove",
		ValidArgsFunction: cobra.NoFileCompletions,
	}

	s := c.Flags()
	s.StringVar(&f.given.Gateway, "gateway", "", "https `URL` of the gateway's admin port")
	s.StringVar(&f.tokenFile, "token-file", "", "`FILE` with the token from weir protect enroll, or - for the standard input (or WEIR_TOKEN)")
	s.StringVar(&f.given.Fingerprint, "fingerprint", "", "`SHA256` of the gateway's public key or certificate")
	s.StringVar(&f.ca, "ca", "", "`FILE` with the gateway's certificate or its CA, instead of --fingerprint")
	s.StringArrayVar(&f.disks, "disk", nil, "protect only this whole `DEVICE`; repeat it for each disk (default: all local disks)")
	s.DurationVar(&f.given.Every, "every", 0, "`TIME` between recovery points (default: as set at the gateway, at first 30s)")
	s.DurationVar(&f.given.MaxPause, "max-pause", 0, "permit freezing the file systems for up to `TIME` when the server is too busy for a consistent copy")
	s.DurationVar(&f.given.CompareEvery, "compare-every", server.DefaultCompareEvery, "`TIME` within which all data is compared with the copy")
	s.BoolVar(&f.check, "check", false, "only report whether the kernel and the disks are suitable, and whether a copy would boot")
	s.BoolVar(&f.prepare, "prepare", false, "add the drivers and rules with which a copy boots and keeps its addresses; this may rebuild the initramfs")
	s.BoolVar(&f.unprepare, "unprepare", false, "undo --prepare")
	s.BoolVar(&f.remove, "remove", false, "stop the protection, and remove the agent from this server")
	s.BoolVar(&f.run, "run", false, "run the agent in the foreground with the stored settings, as its systemd unit does")
	s.BoolVar(&f.verbose, "verbose", false, "with --run, log every round")
	s.BoolVar(&f.thaw, "thaw", false, "end a freeze that a killed agent has left behind, as its systemd unit does")
	s.BoolVar(&f.freezer, "freezer", false, "be the process that freezes for the agent")
	s.Lookup("freezer").Hidden = true
	s.BoolVar(&f.json, "json", false, "print JSON")
	c.MarkFlagsMutuallyExclusive("check", "prepare", "unprepare", "remove", "run", "thaw", "freezer")
	c.MarkFlagsMutuallyExclusive("fingerprint", "ca")
	return c
}

func (f *serverFlags) checkArgs(c *cobra.Command, args []string) error {
	switch {
	case f.check: // so that --check can be added to a complete command
		return cobra.MaximumNArgs(1)(c, args)
	case f.prepare || f.unprepare:
		if len(args) > 0 {
			return errors.New("--prepare and --unprepare take no NAME, because they do not change the protection; run them as separate commands")
		}
		return nil
	case f.remove || f.run || f.thaw || f.freezer:
		if len(args) > 0 {
			return errors.New("--remove, --run and --thaw take no NAME, because a server has one agent")
		}
		return nil
	}

	return cobra.ExactArgs(1)(c, args)
}

func (f *serverFlags) execute(c *cobra.Command, args []string) error {
	ctx := c.Context()
	switch {
	case f.freezer:
		return server.ServeFreezer(ctx, c.InOrStdin(), c.OutOrStdout())
	case f.thaw:
		return server.Thaw()
	case f.run:
		level := slog.LevelInfo
		if f.verbose {
			level = slog.LevelDebug
		}
		return server.Run(ctx, slog.New(slog.NewTextHandler(server.Log{Out: c.ErrOrStderr()}, &slog.HandlerOptions{Level: level})))
	case f.remove:
		removed, err := server.Remove(ctx)
		if err != nil {
			return err
		}
		return output.Print(c, f.json, removed, func(p *output.Printer) { showRemoved(p, removed) })
	case f.prepare:
		prepared, err := server.Prepare(ctx, f.disks, c.ErrOrStderr())
		if err != nil {
			return err
		}
		return output.Print(c, f.json, prepared, func(p *output.Printer) { showPrepared(p, prepared) })
	case f.unprepare:
		undone, err := server.Unprepare(ctx)
		if err != nil {
			return err
		}
		return output.Print(c, f.json, undone, func(p *output.Printer) { showUnprepared(p, undone) })
	case f.check:
		report, err := server.Check(ctx, f.disks)
		if err != nil {
			return f.refused(c, report, err)
		}
		return output.Print(c, f.json, report, func(p *output.Printer) {
			showReport(p, report)
			p.Line("\nThis server can be protected.")
		})
	}

	settings, err := f.settings(c, args[0])
	if err != nil {
		return err
	}

	installed, err := server.Install(ctx, settings, f.disks)
	if err != nil {
		return f.refused(c, installed.Report, err)
	}
	return output.Print(c, f.json, installed, func(p *output.Printer) { showInstalled(p, installed) })
}

// refused shows what a failed check has found, and returns err.
func (f *serverFlags) refused(c *cobra.Command, r server.Report, err error) error {
	if !f.json && len(r.Disks) > 0 {
		_ = output.Text(c.OutOrStdout(), func(p *output.Printer) { showReport(p, r) }) // err matters more
	}
	return err
}

// settings returns the stored settings or the defaults, changed by the flags that were given.
func (f *serverFlags) settings(c *cobra.Command, machine string) (server.Settings, error) {
	s, err := server.Current()
	if err != nil {
		return s, err
	}

	given := c.Flags().Changed
	s.Machine, s.Every = machine, f.given.Every

	if given("gateway") {
		if s.Gateway, s.Fingerprint, s.Certificate = f.given.Gateway, "", ""; !strings.Contains(s.Gateway, "://") {
			s.Gateway = "https://" + s.Gateway
		}
	}

	if given("fingerprint") {
		s.Fingerprint, s.Certificate = f.given.Fingerprint, ""
	}

	if given("ca") {
		pem, err := textfile.Read(f.ca)
		if err != nil {
			return s, fmt.Errorf("%w: --ca: %w", exit.ErrUsage, err)
		}
		s.Fingerprint, s.Certificate = "", string(pem)
	}

	if given("max-pause") {
		s.MaxPause = f.given.MaxPause
	}
	if given("compare-every") {
		s.CompareEvery = f.given.CompareEvery
	}

	switch f.tokenFile {
	case "":
		if s.Token == "" {
			s.Token, err = textfile.EnvToken("WEIR_TOKEN")
		}
	case "-":
		var text []byte
		if text, err = io.ReadAll(io.LimitReader(c.InOrStdin(), 4096)); err == nil {
			s.Token, err = textfile.Token(text)
		}
	default:
		s.Token, err = textfile.ReadToken(f.tokenFile)
	}

	if err != nil {
		return s, fmt.Errorf("%w: token: %w", exit.ErrUsage, err)
	}
	return s, nil
}
