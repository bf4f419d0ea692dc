package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/recipe"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/setup"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

const protectHelp = "With --protect, the volume also gets a group of its own, a CHAP secret and a standby disk, and the command says how a\n" +
	"host attaches it. To put several volumes of one machine into one group, give each the same --group. If weir setup has left\n" +
	"the gateway's port closed, the command opens it."

// protectFlags holds the flags that go with --protect, for a new or an imported volume.
type protectFlags struct {
	on, nbd bool
	hosts   []string
	standby string
}

func (f *protectFlags) flags(c *cobra.Command) {
	p := c.Flags()
	p.BoolVar(&f.on, "protect", false, "also create its group, a CHAP secret and a standby disk, and say how a host attaches it")
	p.StringArrayVar(&f.hosts, "host", nil, "with --protect: admit only this `ADDRESS[,ro]` or network; may be repeated")
	p.BoolVar(&f.nbd, "nbd", false, "with --protect: let the hosts attach over NBD, which has no secrets and therefore needs --host")
	p.StringVar(&f.standby, "standby", "", "with --protect: `[NODE:]PLACE` of the standby disk, a directory or a blank disk (default: the cluster's directory)")
}

func (f *protectFlags) check() error {
	refinesProtect := f.nbd || len(f.hosts) > 0 || f.standby != ""
	switch {
	case refinesProtect && !f.on:
		return fmt.Errorf("%w: --host, --nbd and --standby need --protect", exit.ErrUsage)
	case slices.ContainsFunc(f.hosts, func(host string) bool { return strings.TrimSpace(host) == "" }): // probably an unset variable in a script
		return fmt.Errorf("%w: the address after --host is empty", exit.ErrUsage)
	case f.nbd && len(f.hosts) == 0:
		return api.Advise(fmt.Errorf("%w: NBD has no secrets, so the volume needs the addresses of its hosts", exit.ErrUsage), "give the host's address with --host")
	}
	return nil
}

func (f *protectFlags) protocol() setup.Protocol {
	if f.nbd {
		return setup.NBD
	}
	return setup.ISCSI
}

func (f *protectFlags) run(c *cobra.Command, r *cli.Remote, in api.VolumeCreate) error {
	if err := f.prepareService(c, r, in.Name, in.Adopt != ""); err != nil {
		return err
	}

	in.Access = &api.VolumeAccess{CHAP: !f.nbd, Hosts: withEntries(nil, f.hosts)}

	return r.Do(func(d *client.Client) error {
		if err := f.checkServed(c.Context(), d); err != nil {
			return err
		}
		v, err := workflow.CreateProtectedVolume(c.Context(), d, in, f.standby)
		if v.ID == "" {
			return err
		}
		printErr := r.Print(c, v, func(p *output.Printer) { showProtected(p, v) })
		return errors.Join(err, printErr)
	})
}

// addToImport makes an import protect its volume.
func (f *protectFlags) addToImport(ctx context.Context, d *client.Client, in *calls.ImportVolumeIn) error {
	if err := f.checkServed(ctx, d); err != nil {
		return err
	}
	in.CHAP = !f.nbd
	in.Hosts = strings.Join(f.hosts, " ")
	return workflow.ProtectImport(ctx, d, in, f.standby)
}

// prepareService makes the changes that the packaged gateway of this computer needs for the volume,
// and selects that gateway. usesDisk means that the gateway must open a disk of this computer.
func (f *protectFlags) prepareService(c *cobra.Command, r *cli.Remote, volume string, usesDisk bool) error {
	if err := config.CheckVolumeName(volume); err != nil { // before the gateway is changed
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if !r.UsesServices() || !service.Manageable() || !slices.ContainsFunc(service.Configured(), service.Role.IsGateway) {
		return nil
	}
	changes, data, err := setup.ForVolume(c.Context(), f.protocol(), usesDisk)
	if err != nil {
		return err
	}
	r.UseData(data)
	cli.ListChanges(c.ErrOrStderr(), changes)
	return cli.ApplyChanges(c, changes, false)
}

// checkServed refuses a gateway at which no host could attach the volume.
func (f *protectFlags) checkServed(ctx context.Context, d *client.Client) error {
	status, err := d.Status(ctx)
	if err != nil {
		return err
	}
	if status.Role == api.RoleProvider {
		return api.Advise(fmt.Errorf("%w: a provider node has no volumes of its own", api.ErrUnsupported), "run the command on the gateway of the source site")
	}

	listeners := status.Addresses.ISCSI + status.Addresses.ISCSIListeners
	if f.nbd {
		listeners = status.Addresses.NBD + status.Addresses.NBDListeners
	}

	if listeners == "" {
		return api.Advise(fmt.Errorf("%w: the gateway runs with %s off, so no host could attach the volume; nothing was created", api.ErrConflict, f.protocol()),
			"give its setting %s an address, and restart it", f.protocol())
	}

	return nil
}

// showSecret prints the generated secret of a new volume, if it has one.
func showSecret(p *output.Printer, v api.Volume) {
	if v.CHAPSecret == "" {
		return
	}
	p.Row("CHAP user", v.Name)
	p.Row("CHAP secret", v.CHAPSecret)
	p.Line("")
	p.Line("Keep the secret, because Weir cannot show it again.")
}

func showProtected(p *output.Printer, v workflow.ProtectedVolume) {
	p.Row("volume", v.Name)
	p.Row("group", v.Group)
	p.Row("size", output.Size(v.Size))

	if v.Image != "" {
		p.Row("image", v.Image)
	}
	if disk := v.StandbyDisk; disk != nil {
		p.Row("standby disk", disk.Place+" on node "+disk.Node)
	}
	if v.Warning != "" {
		p.Row("warning", v.Warning)
	}

	for _, note := range v.Notes {
		p.Row("note", note)
	}
	showTrims(p, v.Trims, v.Untrimmed)

	showSecret(p, v.Volume)
	if v.FirstSync != nil {
		p.Line("Hosts can attach the volume now, but it is protected only when its first sync has ended.")
	}

	p.Line("")
	showNextSteps(p, v)
}

// showNextSteps prints the steps for NBD. Those for iSCSI are long enough to scroll the secret off
// the screen, so they stay with weir volume attach.
func showNextSteps(p *output.Printer, v workflow.ProtectedVolume) {
	attach := recipe.Command(recipe.Attach, v.Name)
	if v.CHAPSecret == "" {
		volume := recipe.Volume{Name: v.Name, Protocol: api.ProtocolNBD, Steps: v.Steps}
		render.Recipes(p, recipe.Usual(recipe.Attach, []recipe.Volume{volume}))
		p.Line("")
		render.Advice(p, "", api.Step("For another kind of host, add --for KIND to", attach))
		return
	}

	if i := slices.IndexFunc(v.Steps, func(r api.AttachRecipe) bool { return r.ID == string(recipe.LinuxISCSI) }); i >= 0 {
		save := strings.Replace(v.Steps[i].SaveSecret, "SECRET", v.CHAPSecret, 1)
		render.Advice(p, "", api.Step("To save the secret in the file that the steps read, run on the host", save))
	}

	render.Advice(p, "", api.Step("To print the steps that attach and mount the volume on Linux, run", attach))
	p.Line("For dm-multipath, Windows, ESXi or a VM, add --for multipath, windows, esxi, qemu or libvirt.")
}
