package main

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/shell"
	"github.com/weirstor/weir/appliance/config"
)

// domainOptions describe the machine that a migration moves to.
type domainOptions struct {
	name   string
	memory config.Size
	cpus   int
	qemu   bool

	clone    string // of a point, in place of the migration's destination; "": none
	failover string // GATEWAY/GROUP, in place of it; "": none
	overlay  string // folder of qcow2 files that take what the machine writes; "": the disks do
}

func domainCommand(r *remote) *cobra.Command {
	o := domainOptions{name: "weir", memory: 2 << 30, cpus: 2}
	c := &cobra.Command{Use: "domain [GROUP]", Short: "Print the destination as libvirt domain XML, or as a command line of QEMU", Args: cobra.MaximumNArgs(1),
		Long: "The machine has the disks of the migration, in the order of its volumes; of an instant cutover the volumes that are\n" +
			"served, or the disks once they are complete; with --clone those of a clone that this daemon serves, such as for the test of\n" +
			"a failover. Disks at other nodes are named by their paths there. With --overlay the\n" +
			"commands that make the qcow2 files are printed to the standard error: run them first, on the machine of the disks.",
		RunE: func(c *cobra.Command, args []string) error {
			return r.do(func(d *client.Client) error {
				m, err := o.find(c, d, args)
				if err != nil {
					return err
				}
				text, err := o.describe(m)
				if err != nil {
					return err
				}
				for _, make := range o.makeOverlays(placesOf(m)) {
					fmt.Fprintln(c.ErrOrStderr(), make)
				}
				_, err = fmt.Fprintln(c.OutOrStdout(), text)
				return err
			})
		}}
	f := c.Flags()
	f.StringVar(&o.name, "name", o.name, "`NAME` of the machine")
	f.Var(&o.memory, "memory", "its memory")
	f.IntVar(&o.cpus, "cpus", o.cpus, "its processors")
	f.BoolVar(&o.qemu, "qemu", false, "a command line instead of XML")
	f.StringVar(&o.clone, "clone", "", "the machine runs on this `CLONE`, not on the disks of a migration")
	f.StringVar(&o.failover, "failover", "", "at a provider: the machine runs on the disks of `GATEWAY/GROUP`, which was failed over")
	c.MarkFlagsMutuallyExclusive("clone", "failover")
	f.StringVar(&o.overlay, "overlay", "", "let the machine write to qcow2 files in `DIR`, over the disks, which stay as they were cut over")
	return c
}

// find returns what the machine runs on.
func (o *domainOptions) find(c *cobra.Command, d *client.Client, args []string) (m api.Migration, err error) {
	ctx := c.Context()
	if o.failover != "" {
		return failoverDestination(ctx, d, o.failover)
	}
	if o.clone == "" {
		group, err := chosenGroup(c, d, args)
		if err != nil {
			return m, err
		}
		return d.Migration(ctx, group)
	}
	list, err := d.Clones(ctx)
	for _, c := range list {
		if c.Name != o.clone {
			continue
		}
		m.Clone = &api.MigrationClone{Filled: c.Filled}
		for _, v := range c.Volumes {
			m.Clone.Volumes = append(m.Clone.Volumes, api.MigrationCloneVolume{Volume: v.Volume, Place: v.Place, Attach: v.Attach})
		}
		return m, nil
	}
	return m, errors.Join(err, fmt.Errorf("%w: clone %q", api.ErrNotFound, o.clone))
}

// describe returns the machine as it is asked for.
func (o *domainOptions) describe(m api.Migration) (string, error) {
	places := placesOf(m)
	switch {
	case len(places) == 0:
		return "", api.Advise(fmt.Errorf("%w: the migration has no disks yet", api.ErrConflict), "an instant cutover has them once it is served")
	case o.overlay != "" && !filepath.IsAbs(o.overlay):
		return "", fmt.Errorf("%w: %q is no absolute path", errUsage, o.overlay)
	case len(places) > 26:
		return "", fmt.Errorf("%w: %d disks, this describes at most 26", api.ErrUnsupported, len(places))
	case o.qemu:
		return o.commandLine(places), nil
	}
	return o.domain(places)
}

// placesOf are the disks of a migration, as paths or NBD URIs.
func placesOf(m api.Migration) []string {
	var out []string
	for _, d := range m.Disks {
		out = append(out, d.Place)
	}
	if m.Clone != nil {
		for _, v := range m.Clone.Volumes {
			place := v.Attach.NBD
			if m.Clone.Filled && v.Place != "" {
				place = v.Place
			}
			if place != "" {
				out = append(out, place)
			}
		}
	}
	return out
}

func (o *domainOptions) commandLine(places []string) string {
	parts := []string{"qemu-system-x86_64 -accel kvm -cpu host", "-name " + shell.Quote(nameOption(o.name)), fmt.Sprintf("-smp %d", o.cpus),
		fmt.Sprintf("-m %d", int64(o.memory)>>20)}
	if slices.ContainsFunc(places, overTLS) {
		parts = append(parts, tlsObject)
	}
	for i, p := range places {
		if o.overlay != "" {
			parts = append(parts, "-blockdev "+shell.Quote(fmt.Sprintf("driver=qcow2,node-name=disk%d,file.driver=file,file.filename=%s,file.cache.direct=on", i, doubled(o.overlayOf(i)))),
				fmt.Sprintf("-device virtio-blk-pci,drive=disk%d", i))
			continue
		}
		option := fmt.Sprintf("driver=host_device,filename=%s,cache.direct=on", doubled(p))
		switch {
		case overTLS(p):
			option = "driver=nbd," + nbdOptions(p) + tlsOption
		case isURI(p):
			option = fmt.Sprintf("driver=nbd,%s", nbdOptions(p))
		case !strings.HasPrefix(p, "/dev/"):
			option = fmt.Sprintf("driver=file,filename=%s,cache.direct=on", doubled(p))
		}
		parts = append(parts, "-blockdev "+shell.Quote(fmt.Sprintf("%s,node-name=place%d", option, i)),
			fmt.Sprintf("-blockdev driver=raw,node-name=disk%d,file=place%d", i, i), fmt.Sprintf("-device virtio-blk-pci,drive=disk%d", i))
	}
	return strings.Join(append(parts, "-nic user,model=virtio-net-pci"), " \\\n  ")
}

// overlayOf is the qcow2 file over the disk with that number.
func (o *domainOptions) overlayOf(number int) string {
	return filepath.Join(o.overlay, fmt.Sprintf("%s-%d.qcow2", strings.ReplaceAll(o.name, "/", "_"), number))
}

// makeOverlays are the commands that make the qcow2 files; none without an overlay.
func (o *domainOptions) makeOverlays(places []string) (out []string) {
	if o.overlay == "" {
		return nil
	}
	for i, p := range places {
		out = append(out, fmt.Sprintf("qemu-img create -q -f qcow2 -F raw -b %s %s", shell.Quote(p), shell.Quote(o.overlayOf(i))))
	}
	return out
}

// doubled is a value of a QEMU option: a comma ends it unless there are two.
func doubled(s string) string { return strings.ReplaceAll(s, ",", ",,") }

func isURI(place string) bool { return !filepath.IsAbs(place) && strings.Contains(place, "://") }

func overTLS(place string) bool { return isURI(place) && strings.HasPrefix(place, "nbds") }

// nameOption is the value of QEMU's -name, which reads what stands before a first = or comma as a key.
func nameOption(name string) string {
	if strings.ContainsAny(name, "=,") {
		return "guest=" + doubled(name)
	}
	return name
}

// reconnectSeconds is how long QEMU keeps requests when a server is gone; without it, each is an error of the disk at once.
const reconnectSeconds = 300

// nbdOptions are the options of QEMU's NBD driver for a URI (nbd-uri specification: nbd, nbds, nbd+unix).
func nbdOptions(uri string) string {
	u, err := url.Parse(uri)
	if err != nil {
		return "uri=" + doubled(uri)
	}
	export := ",export=" + doubled(strings.TrimPrefix(u.Path, "/")) + fmt.Sprintf(",reconnect-delay=%d", reconnectSeconds)
	if socket := u.Query().Get("socket"); socket != "" {
		return "server.type=unix,server.path=" + doubled(socket) + export
	}
	return "server.type=inet,server.host=" + doubled(u.Hostname()) + ",server.port=" + cmp.Or(u.Port(), "10809") + export
}

// The parts of libvirt's domain XML that are used (libvirt.org/formatdomain.html).
type domainXML struct {
	XMLName xml.Name `xml:"domain"`
	Type    string   `xml:"type,attr"`
	Name    string   `xml:"name"`
	Memory  memoryXML
	CPUs    int `xml:"vcpu"`
	OS      struct {
		Type typeXML `xml:"type"`
	} `xml:"os"`
	Features struct {
		ACPI struct{} `xml:"acpi"`
	} `xml:"features"`
	CPU struct {
		Mode string `xml:"mode,attr"`
	} `xml:"cpu"`
	Disks     []diskXML `xml:"devices>disk"`
	Interface struct {
		Type   string `xml:"type,attr"`
		Source struct {
			Network string `xml:"network,attr"`
		} `xml:"source"`
		Model struct {
			Type string `xml:"type,attr"`
		} `xml:"model"`
	} `xml:"devices>interface"`
	Console struct {
		Type string `xml:"type,attr"`
	} `xml:"devices>console"`
}

type memoryXML struct {
	XMLName xml.Name `xml:"memory"`
	Unit    string   `xml:"unit,attr"`
	Value   int64    `xml:",chardata"`
}

type typeXML struct {
	Arch  string `xml:"arch,attr"`
	Value string `xml:",chardata"`
}

type diskXML struct {
	Type   string `xml:"type,attr"`
	Device string `xml:"device,attr"`
	Driver struct {
		Name    string `xml:"name,attr"`
		Type    string `xml:"type,attr"`
		Cache   string `xml:"cache,attr"`
		Discard string `xml:"discard,attr,omitempty"`
	} `xml:"driver"`
	Source sourceXML `xml:"source"`
	Target struct {
		Dev string `xml:"dev,attr"`
		Bus string `xml:"bus,attr"`
	} `xml:"target"`
	Blocks   *blocksXML `xml:"blockio"`
	ReadOnly *struct{}  `xml:"readonly"`
}

type blocksXML struct {
	Logical  int `xml:"logical_block_size,attr"`
	Physical int `xml:"physical_block_size,attr"`
}

type sourceXML struct {
	File      string        `xml:"file,attr,omitempty"`
	Dev       string        `xml:"dev,attr,omitempty"`
	Protocol  string        `xml:"protocol,attr,omitempty"`
	Name      string        `xml:"name,attr,omitempty"`
	TLS       string        `xml:"tls,attr,omitempty"`
	Host      *hostXML      `xml:"host"`
	Reconnect *reconnectXML `xml:"reconnect"`
}

type reconnectXML struct {
	Delay int `xml:"delay,attr"`
}

type hostXML struct {
	Name      string `xml:"name,attr,omitempty"`
	Port      string `xml:"port,attr,omitempty"`
	Transport string `xml:"transport,attr,omitempty"`
	Socket    string `xml:"socket,attr,omitempty"`
}

func (o *domainOptions) domain(places []string) (string, error) {
	d := domainXML{Type: "kvm", Name: o.name, Memory: memoryXML{Unit: "MiB", Value: int64(o.memory) >> 20}, CPUs: o.cpus}
	d.OS.Type = typeXML{"x86_64", "hvm"}
	d.CPU.Mode = "host-passthrough"
	d.Interface.Type, d.Interface.Source.Network, d.Interface.Model.Type, d.Console.Type = "network", "default", "virtio", "pty"
	for i, p := range places {
		disk := diskOf(p, i)
		if o.overlay != "" {
			disk.Type, disk.Source, disk.Driver.Type = "file", sourceXML{File: o.overlayOf(i)}, "qcow2"
		}
		d.Disks = append(d.Disks, disk)
	}
	b, err := xml.MarshalIndent(d, "", "  ")
	return string(b), err
}

func diskOf(place string, number int) diskXML {
	d := diskXML{Type: "file", Device: "disk", Source: sourceXML{File: place}}
	d.Driver.Name, d.Driver.Type, d.Driver.Cache = "qemu", "raw", "none"
	d.Target.Dev, d.Target.Bus = "vd"+string(rune('a'+number)), "virtio"
	switch u, err := url.Parse(place); {
	case isURI(place) && err == nil:
		d.Type, d.Source = "network", sourceXML{Protocol: "nbd", Name: strings.TrimPrefix(u.Path, "/"), Host: &hostXML{Name: u.Hostname(), Port: cmp.Or(u.Port(), "10809")}}
		if socket := u.Query().Get("socket"); socket != "" {
			d.Source.Host = &hostXML{Transport: "unix", Socket: socket}
		}
		if overTLS(place) {
			d.Source.TLS = "yes"
		}
	case strings.HasPrefix(place, "/dev/"):
		d.Type, d.Source = "block", sourceXML{Dev: place}
	}
	return d
}
