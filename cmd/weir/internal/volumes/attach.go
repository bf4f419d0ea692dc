package volumes

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/attach"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// attachFlags holds the flags of weir volume attach.
type attachFlags struct {
	attach.Options
	address string // of the NBD server; empty: ask the daemon
	link    string // a symbolic link to the device; empty: none
	stay    bool
}

func attachCommand(r *cli.Remote) *cobra.Command {
	f := &attachFlags{}
	steps := &stepsFlags{}
	c := &cobra.Command{
		Use:   "attach VOLUME|VOLUME@POINT... [--device /dev/nbdN|auto]",
		Short: "Attach a volume to this host, or print how other hosts attach it",
		Long: "Without --device, the command prints the steps that attach the volumes to one host. They are for Linux and the\n" +
			"protocol in use, unless --for names another kind of host. A name that no volume has may be that of a group.\n\n" +
			"With --device, it attaches the volume through the NBD client of the Linux kernel, which needs root and the module nbd.\n" +
			"The device remains after the command ends. With --stay, the command keeps running: it waits for the gateway,\n" +
			"restores broken connections, and grows the device with the volume. When it is started again, it takes over the device\n" +
			"that it attached earlier. The service weir-attach@NAME runs it in this way.",
		Example:     "  weir volume attach web db\n  weir volume attach web --for windows\n  weir volume attach --group shop --detach",
		Annotations: cli.Properties{Target: cli.TheServer}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			if f.Device == "" {
				return steps.run(c, r, args)
			}

			if i := slices.IndexFunc(stepsFlagNames, c.Flags().Changed); i >= 0 {
				return fmt.Errorf("%w: --%s is for printed steps, and excludes --device", exit.ErrUsage, stepsFlagNames[i])
			}
			if len(args) != 1 {
				return fmt.Errorf("%w: --device needs exactly one volume", exit.ErrUsage)
			}
			return f.run(c, r, args[0])
		},
	}

	steps.flags(c)
	p := c.Flags()
	p.StringVar(&f.Device, "device", "", "`/dev/nbdN`, or auto for the first free device")
	p.StringVar(&f.address, "nbd", "", "`ADDRESS` of the NBD server: HOST:PORT or unix:/PATH (default: ask the daemon)")
	p.IntVar(&f.Connections, "connections", 4, "number of connections, 1 to 16")
	p.DurationVar(&f.Timeout, "timeout", 30*time.Second, "time after which a request is resent on another connection, in whole seconds")
	p.DurationVar(&f.Reconnect, "reconnect", 5*time.Minute, "how long requests wait for a new connection before they fail, in whole seconds")
	p.BoolVar(&f.stay, "stay", false, "keep running: wait for the gateway, restore broken connections, and follow a resize")
	p.StringVar(&f.link, "link", "", "create a symbolic link to the device at `PATH`")
	return c
}

// run attaches the volume as a block device of this machine.
func (f *attachFlags) run(c *cobra.Command, r *cli.Remote, volume string) error {
	f.Export = volume
	if err := f.locate(c, r, volume); err != nil {
		return err
	}

	loadModule(c)

	ready := func(d attach.Device) error {
		if f.link != "" {
			if err := d.Link(f.link); err != nil {
				return fmt.Errorf("%s is attached, but --link failed: %w", d.Path, err)
			}
		}
		return r.Print(c, d, func(p *output.Printer) { p.Line("%s", d.Path) })
	}

	if !f.stay {
		d, err := attach.Attach(c.Context(), f.Options)
		if err != nil {
			return attachError(err)
		}
		return ready(d)
	}

	log := slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil))
	return attachError(attach.Stay(c.Context(), f.Options, log, func(d attach.Device) error {
		if err := ready(d); err != nil {
			return err
		}
		_, err := daemon.SdNotify(false, daemon.SdNotifyReady)
		return err
	}))
}

// locate finds the NBD server.
func (f *attachFlags) locate(c *cobra.Command, r *cli.Remote, volume string) (err error) {
	if f.address == "" {
		err = r.Do(func(d *client.Client) error {
			s, err := d.Status(c.Context())
			if f.address = s.Addresses.NBD; f.address == "" {
				f.address, _, _ = strings.Cut(s.Addresses.NBDListeners, ",")
			}
			if err == nil && f.address == "" {
				err = api.Advise(fmt.Errorf("%w: the NBD server is disabled", api.ErrConflict), "start the gateway with --nbd")
			}
			if err != nil {
				return err
			}

			if f.Export, err = lookup.Export(c, d, volume); err != nil {
				return err
			}

			// A new device has nothing cached, so it uses the name that admits a stale host too.
			if v, err := d.Volume(c.Context(), f.Export); err == nil && v.Attach.NBD != "" {
				f.Export = hostconfig.ExportOf(v.Attach.NBD)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}

	if f.Network, f.Address, err = attach.Network(f.address); err != nil {
		return fmt.Errorf("%w: --nbd: %w", exit.ErrUsage, err)
	}
	return nil
}

// loadModule tries to load the nbd kernel module. If that fails, the attach reports the missing
// module.
func loadModule(c *cobra.Command) {
	if _, err := os.Stat("/sys/module/nbd"); err == nil {
		return
	}
	_ = exec.CommandContext(c.Context(), "modprobe", "nbd").Run()
}

// attachError adds an exit code and advice to an error from package attach.
func attachError(err error) error {
	switch {
	case errors.Is(err, attach.ErrTLS):
		return api.Advise(fmt.Errorf("%w: %w: the kernel's NBD client has no TLS", api.ErrConflict, err),
			"attach over iSCSI, or through a Unix socket of the gateway, or let the gateway allow clients without TLS (--nbd-tls allow) on a network that is safe")
	case errors.Is(err, attach.ErrNoKernel):
		return api.WithAdvice(fmt.Errorf("%w: %w", api.ErrUnavailable, err), api.Step("load it as root", "modprobe nbd"))
	case errors.Is(err, attach.ErrBusy):
		return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "unmount it, or choose another device; --device auto chooses a free one")
	case errors.Is(err, attach.ErrArgument):
		return fmt.Errorf("%w: %w", exit.ErrUsage, err)
	case errors.Is(err, os.ErrPermission):
		return api.Advise(fmt.Errorf("%w: %w", api.ErrUnauthorized, err), "run the command as root")
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("%w: %w", api.ErrNotFound, err)
	}

	return err
}

func detachCommand() *cobra.Command {
	var force, whenUnused, atStop bool
	c := &cobra.Command{
		Use:         "detach /dev/nbdN",
		Short:       "Remove a block device that weir volume attach created on this host",
		Args:        cobra.ExactArgs(1),
		Long:        "The command flushes all writes to the device first. It refuses a device that is mounted.",
		Example:     "  weir volume detach /dev/nbd0",
		Annotations: cli.Properties{Target: cli.NoDaemon}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			switch {
			case atStop && (force || whenUnused):
				return fmt.Errorf("%w: --at-stop excludes --force and --when-unused", exit.ErrUsage)
			case atStop:
				log := slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil))
				return attachError(attach.DetachAtStop(c.Context(), args[0], log))
			case whenUnused && force:
				return fmt.Errorf("%w: --force and --when-unused exclude each other", exit.ErrUsage)
			case whenUnused:
				return attachError(attach.DetachWhenUnused(args[0]))
			}
			return attachError(attach.Detach(args[0], force))
		},
	}

	c.Flags().BoolVar(&force, "force", false, "detach the device even if it is mounted; unwritten data is lost")
	c.Flags().BoolVar(&whenUnused, "when-unused", false, "return at once, and let the kernel detach the device when it is neither mounted nor open")
	c.Flags().BoolVar(&atStop, "at-stop", false,
		"like --when-unused; but during a shutdown, wait up to 10 minutes for the device's users, "+
			"unmount it, and detach it")
	return c
}
