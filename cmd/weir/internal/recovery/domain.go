package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/shell"
)

// domainOptions holds the flags of weir migrate domain.
type domainOptions struct {
	name, overlay, storage  string
	memory                  config.Size
	cpus                    int
	bridges, networks       []string
	qemu, proxmox, emulated bool
	clone                   string // use the disks of this clone instead of the migration's
	failover                string // use the disks of this failed-over GATEWAY/GROUP instead of the migration's
}

// machineText is the result of weir migrate domain.
type machineText struct {
	XML             string   `json:"xml,omitempty"`
	CommandLine     string   `json:"command_line,omitempty"`
	Proxmox         string   `json:"proxmox_commands,omitempty"`
	OverlayCommands []string `json:"overlay_commands"`
	Notes           []string `json:"notes,omitempty"`
}

func domainCommand(r *cli.Remote) *cobra.Command {
	var o domainOptions
	c := &cobra.Command{
		Use:   "domain [GROUP]",
		Short: "Print the machine for the destination, for libvirt, QEMU or Proxmox VE",
		Args:  cobra.MaximumNArgs(1),
		Long: "The machine has the hardware that weir group machine shows, and the standby disks of the migration. After an instant\n" +
			"cutover, it gets the served volumes until their disks are complete. With --clone, it gets the volumes of a clone that\n" +
			"this daemon serves, for example for a drill. Paths are those on the node that has the disk.\n\n" +
			"Interfaces connect to libvirt's network default, or to vmbr0 on Proxmox VE, unless --bridge or --network says otherwise.\n" +
			"A clone has the addresses and credentials of the original, so its interfaces stay disconnected without these flags.\n\n" +
			"With --overlay, the commands that create the qcow2 files go to the standard error. Run them first, on that node.",
		Example: "  weir migrate domain shop --name shop --memory 8G --cpus 4 > shop.xml\n" +
			"  weir migrate domain --clone drill --qemu",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			return r.Do(func(d *client.Client) error {
				to, err := o.find(c, d, args)
				if err != nil {
					return err
				}

				text, err := o.describe(c, to)
				if err != nil {
					return err
				}
				if r.JSON {
					return r.Print(c, text, nil)
				}

				for _, note := range text.Notes {
					fmt.Fprintln(c.ErrOrStderr(), "# note: "+output.OneLine(note))
				}

				for _, command := range text.OverlayCommands {
					fmt.Fprintln(c.ErrOrStderr(), command)
				}

				_, err = fmt.Fprintln(c.OutOrStdout(), text.XML+text.CommandLine+text.Proxmox)
				return err
			})
		},
	}

	f := c.Flags()
	f.StringVar(&o.name, "name", "weir", "`NAME` of the machine")
	f.Var(&o.memory, "memory", "memory of the machine, instead of that in its definition")
	f.IntVar(&o.cpus, "cpus", 0, "number of virtual processors, instead of that in its definition")
	f.StringArrayVar(&o.bridges, "bridge", nil, "`[NETWORK=]BRIDGE`: connect the interfaces of a network in the definition, or all others, to a bridge")
	f.StringArrayVar(&o.networks, "network", nil, "`[NETWORK=]NAME`: like --bridge, for a network that libvirt manages")
	f.BoolVar(&o.qemu, "qemu", false, "print a QEMU command line instead of XML")
	f.BoolVar(&o.proxmox, "proxmox", false, "print the qm commands for Proxmox VE instead of XML")
	f.StringVar(&o.storage, "storage", "local-lvm", "with --proxmox: the `STORAGE` to which disk files and the UEFI variables are copied")
	f.BoolVar(&o.emulated, "no-kvm", false, "emulate the processor, for a hypervisor without KVM")
	f.StringVar(&o.clone, "clone", "", "use the volumes of this `CLONE` instead of the disks of a migration")
	f.StringVar(&o.failover, "failover", "", "on a node: use the disks of `GATEWAY/GROUP`, which was failed over")
	f.StringVar(&o.overlay, "overlay", "", "write to qcow2 overlays in `DIR`, so that the disks stay as they were at the cutover")
	c.MarkFlagsMutuallyExclusive("clone", "failover")

	for _, other := range []string{"qemu", "overlay", "network", "no-kvm"} {
		c.MarkFlagsMutuallyExclusive("proxmox", other)
	}

	return c
}

// describe returns the machine in the requested form.
func (o *domainOptions) describe(c *cobra.Command, to destination) (out machineText, err error) {
	m := hostconfig.Machine{
		Name:       o.name,
		Definition: to.definition,
		Disks:      to.disks,
		Emulated:   o.emulated,
		OverlayDir: o.overlay,
	}

	if c.Flags().Changed("memory") {
		m.Definition.MemoryBytes = int64(o.memory)
	}
	if c.Flags().Changed("cpus") {
		m.Definition.CPUs = o.cpus
	}
	if o.clone != "" { // it may run beside the original
		m.Definition.UUID = ""
	}
	if m.Networks, out.Notes, err = o.connect(m.Definition.NICs); err != nil {
		return out, err
	}

	out.Notes, out.OverlayCommands = append(to.notes, out.Notes...), m.OverlayCommands()

	switch {
	case o.qemu:
		out.CommandLine, err = m.CommandLine()
	case o.proxmox:
		out.Proxmox, err = m.ProxmoxCommands(o.storage)
		out.Notes = append(out.Notes, "these commands have not been tested on a real Proxmox VE; review them before you run them")
		if _, kept := m.ProxmoxNumbers(); !kept {
			out.Notes = append(out.Notes, "Proxmox VE puts the interfaces at other PCI positions, so Linux may give them other names")
		}
	default:
		out.XML, err = m.DomainXML()
	}

	if errors.Is(err, hostconfig.ErrRelativePath) {
		err = fmt.Errorf("%w: %w", exit.ErrUsage, err)
	}
	return out, err
}

// connect chooses the network of each interface. Only the flags do that, and never the name in the
// definition.
func (o *domainOptions) connect(nics []api.MachineNIC) (networks []hostconfig.Network, notes []string, err error) {
	mapped := map[string]hostconfig.Network{} // the empty name stands for all other networks
	for i, flag := range slices.Concat(o.bridges, o.networks) {
		at := strings.LastIndex(flag, "=")
		source, target := flag[:max(at, 0)], flag[at+1:]
		_, twice := mapped[source]
		switch {
		case twice || target == "":
			return nil, nil, fmt.Errorf("%w: %q: want [NETWORK=]NAME, once for each network", exit.ErrUsage, flag)
		case source != "" && !slices.ContainsFunc(nics, func(n api.MachineNIC) bool { return n.Network == source || machinedef.NetworkName(n) == source }):
			return nil, nil, fmt.Errorf("%w: the machine has no interface on the network %q", exit.ErrUsage, source)
		case i < len(o.bridges):
			mapped[source] = hostconfig.Network{Bridge: target}
		default:
			mapped[source] = hostconfig.Network{Libvirt: target}
		}
	}

	for i, nic := range nics {
		name := machinedef.NetworkName(nic)
		n := cmp.Or(mapped[name], mapped[nic.Network], mapped[""])
		ok := n != hostconfig.Network{}
		if !ok {
			if n.Libvirt = "default"; o.proxmox {
				n = hostconfig.Network{Bridge: "vmbr0"}
			}
			n.Unplugged = o.clone != ""
		}

		switch flag := "--bridge " + shell.Word(strings.TrimPrefix(name+"=BRIDGE", "=")); {
		case n.Unplugged:
			notes = append(notes, fmt.Sprintf("interface %d is disconnected, so that the clone cannot act as the original; to connect it, add %s", i+1, flag))
		case !ok && name != "" && name != n.Libvirt+n.Bridge:
			notes = append(notes, fmt.Sprintf("interface %d was on the network %q, and is connected to %s; to change that, add %s", i+1, name, n.Libvirt+n.Bridge, flag))
		}

		networks = append(networks, n)
	}

	return networks, notes, nil
}
