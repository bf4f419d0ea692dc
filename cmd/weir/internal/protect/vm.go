package protect

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// vmOptions holds the flags.
type vmOptions struct {
	request      api.VMProtect
	scratch      string
	exclude      []string
	compareEvery time.Duration
	common       startFlags
}

// vmCommand returns weir protect vm.
func vmCommand() *cobra.Command {
	var o vmOptions
	r := &cli.Remote{}

	c := &cobra.Command{
		Use:   "vm [NAME...]",
		Short: "Protect a QEMU virtual machine on the gateway's host while it runs",
		Args:  cobra.ArbitraryArgs,
		Long: "The gateway copies the VM's disks, and then sends what has changed at every interval. The VM keeps running on its own\n" +
			"disks. Protection continues across restarts of the gateway and of the VM, until weir protect stop.\n\n" +
			"To change the settings, run the command again; the settings that you leave out are kept. All paths are on the gateway's host.",
		Example:     "  weir protect vm web db\n  weir protect vm --all --every 5m --standby /srv/standby\n  weir protect vm db --qmp /run/db/weir.qmp",
		Annotations: cli.Properties{Target: cli.TheSource}.Annotations(),
	}

	c.RunE = func(c *cobra.Command, args []string) error {
		if err := o.complete(args); err != nil {
			return err
		}

		given := c.Flags().Changed
		if !given("every") {
			o.request.Every = 0
		}
		if given("exclude") {
			o.request.Exclude = cmp.Or(o.request.Exclude, api.ExcludeNone)
		}
		o.request.NoFreeze = given("freeze") && !o.request.Freeze

		return r.Do(func(d *client.Client) error {
			result, err := o.protectEach(c, d, args)
			if err == nil || len(result.Items) > 0 {
				printErr := r.Print(c, result, func(p *output.Printer) { o.show(p, result) })
				err = cmp.Or(err, printErr)
			}
			for _, s := range result.Skipped {
				if s.Failed && err == nil {
					err = fmt.Errorf("VM %s is not protected: %s", s.Name, s.Reason)
				}
			}
			return err
		})
	}

	f := c.Flags()
	f.BoolVar(&o.request.All, "all", false, "protect every VM that libvirt knows now or later, except those that are or were protected")
	f.BoolVar(&o.request.Adopt, "adopt", false, "continue the machine that the cluster has for this VM, with its recovery points and settings")
	f.BoolVar(&o.request.Once, "once", false, "with --all: do not protect later VMs, even if an earlier --all asked for that")
	f.StringSliceVar(&o.exclude, "exclude", nil, "do not copy this `DISK`, such as vdb, uefi, or tpm to keep the TPM's keys from the standby site; may be repeated; none copies all")
	f.DurationVar(&o.compareEvery, "compare-every", 0, "`TIME` within which all data is compared with the copy (default 7d, or the earlier setting)")
	f.StringVar(&o.request.Machine, "as", "", "`NAME` of the machine and its group, if it should differ from the VM's")
	f.StringVar(&o.request.Libvirt, "libvirt", "", "`URI` of the libvirt daemon (default qemu:///system)")
	f.StringVar(&o.request.QMP, "qmp", "", "`PATH` of a QMP socket that only Weir uses, for a VM without libvirt")
	f.BoolVar(&o.request.Freeze, "freeze", false, "have the guest agent freeze the file systems at the start of each round; --freeze=false ends that")
	f.BoolVar(&o.request.PlainCopy, "plain-copy", false, "accept that disks which libvirt or QEMU encrypts are stored decrypted at both sites")
	f.StringVar(&o.request.GuestAgent, "guest-agent", "", "`PATH` of the guest agent's socket, for --freeze with --qmp")
	f.StringVar(&o.scratch, "scratch", "", "`DIR` for the data that the guest overwrites during a round; DIR:SIZE limits it, and DIR:none does not (default: the setting scratch, or /var/tmp)")
	f.StringVar(&o.request.LocalCopy, "local-copy", "", "`MODE`: full keeps a copy of the disks at the gateway, none only hashes (default auto: full if it fits easily)")
	o.common.AddFlags(c)
	return cli.WithRemoteFlags(r, c)
}

// complete fills in the rest of the request.
func (o *vmOptions) complete(args []string) (err error) {
	switch {
	case o.request.All == (len(args) > 0):
		return fmt.Errorf("%w: give either the name of a VM or --all", exit.ErrUsage)
	case len(args) > 1 && o.request.Machine+o.request.QMP != "":
		return fmt.Errorf("%w: --as and --qmp apply to one VM, so give only one name", exit.ErrUsage)
	}

	if err := o.common.Check(); err != nil {
		return err
	}

	o.request.Every, o.request.Reuse, o.request.Scratch = o.common.Every.Seconds(), o.common.Reuse, o.scratch
	o.request.Exclude, o.request.CompareEvery = strings.Join(o.exclude, ","), o.compareEvery.Seconds()
	if i := strings.LastIndex(o.scratch, ":"); i > strings.LastIndex(o.scratch, "/") {
		o.request.Scratch = o.scratch[:i]
		o.request.ScratchLimit = api.NoScratchLimit
		if size := o.scratch[i+1:]; size != "none" {
			o.request.ScratchLimit, err = cli.ParseSize(size)
		}
	}

	return err
}

// protectEach stops at the first VM that is refused, and then also returns the earlier results.
func (o *vmOptions) protectEach(c *cobra.Command, d *client.Client, names []string) (all api.VMProtectResult, _ error) {
	if o.request.All {
		names = []string{""}
	}

	for _, name := range names {
		o.request.Name = name
		result, err := o.protect(c, d)
		if err != nil {
			return all, err
		}
		result.Items = append(all.Items, result.Items...)
		result.Skipped = append(all.Skipped, result.Skipped...)
		all = result
	}
	return all, nil
}

func (o *vmOptions) protect(c *cobra.Command, d *client.Client) (api.VMProtectResult, error) {
	if (o.request.All || o.request.Adopt) && o.common.Standby.Directory != "" { // the gateway needs the directory later
		request := o.request
		request.Standby = &o.common.Standby
		return client.Do(c.Context(), d, calls.ProtectVMs, calls.With[api.VMProtect]{Body: request})
	}

	result, err := client.Do(c.Context(), d, calls.ProtectVMs, calls.With[api.VMProtect]{Body: o.request})
	for i := 0; i < len(result.Items) && err == nil; i++ {
		result.Items[i], err = o.common.AddStandby(c.Context(), d, result.Items[i])
	}

	return result, err
}

func (o *vmOptions) show(p *output.Printer, result api.VMProtectResult) {
	for _, m := range result.Items {
		heldUp := o.request.Adopt && m.State == api.ProtectionWaiting && len(m.Warnings) > 0
		if heldUp {
			p.Line("Machine %s is not protected yet: %s", m.Machine, api.Steps(m.Warnings...))
			continue
		}
		p.Line("Protecting machine %s, with a round every %s.", m.Machine, time.Duration(m.Every*float64(time.Second)))
		if m.LocalCopy != "" {
			p.Line("Local copy: %s.", render.LocalCopy(m.LocalCopy))
		}
	}

	for _, s := range result.Skipped {
		p.Line("Skipped VM %s: %s", s.Name, s.Reason)
	}

	if o.request.Freeze {
		p.Line("On Windows, each freeze counts as a full backup, which breaks the differential backups of SQL Server.")
		p.Line("To prevent that, run this in each Windows guest, and again after each update of its agent:")
		p.Line(`  reg add "HKLM\SYSTEM\CurrentControlSet\Services\QEMU Guest Agent VSS Provider" /v VssOption /t REG_DWORD /d 5 /f`)
	}

	switch {
	case len(result.Items) == 1:
		render.Advice(p, "", api.Step("To follow its progress", "weir protect show "+shell.Word(result.Items[0].Machine)+" --watch"))
	case len(result.Items) > 1:
		render.Advice(p, "", api.Step("To follow their progress", "weir protect list --watch"))
	case len(result.Skipped) == 0:
		p.Line("libvirt has no VMs.")
	}
}
