package hostconfig

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/shell"
)

// Machine describes a virtual machine that runs on the disks of a migration, a failover or a clone.
type Machine struct {
	Name        string
	MemoryBytes int64
	CPUs        int
	// OverlayDir is an absolute directory for qcow2 files that receive the machine's writes and leave the disks unchanged.
	// If it is empty, the machine writes to the disks.
	OverlayDir string
	// BlockSizes gives the logical block size in bytes for each disk's path or URI. A disk that is not listed has 512.
	BlockSizes map[string]int
}

// ErrRelativePath reports that Machine.OverlayDir is not an absolute path.
var ErrRelativePath = errors.New("no absolute path")

// DomainXML returns the machine as a libvirt domain. Each disk is a path or an NBD URI.
func (m *Machine) DomainXML(disks []string) (string, error) {
	if err := m.check(disks); err != nil {
		return "", err
	}
	return m.domain(disks)
}

// CommandLine returns a shell command that starts the machine in QEMU. Each disk is a path or an NBD URI.
func (m *Machine) CommandLine(disks []string) (string, error) {
	if err := m.check(disks); err != nil {
		return "", err
	}
	return m.commandLine(disks), nil
}

func (m *Machine) check(disks []string) error {
	switch {
	case len(disks) == 0:
		return api.Advise(fmt.Errorf("%w: the migration has no disks yet", api.ErrConflict), "an instant cutover has them once it is served")
	case m.OverlayDir != "" && !filepath.IsAbs(m.OverlayDir):
		return fmt.Errorf("%q is %w", m.OverlayDir, ErrRelativePath)
	case len(disks) > 26: // the devices vda to vdz
		return fmt.Errorf("%w: %d disks, this describes at most 26", api.ErrUnsupported, len(disks))
	}
	return nil
}

// Disks returns the destination disks of a migration, as paths or NBD URIs.
func Disks(m api.Migration) (places []string) {
	for _, place := range VolumeDisks(m) {
		places = append(places, place)
	}
	return places
}

// VolumeDisks yields the name of each volume of a migration, with the path or NBD URI of its destination disk.
func VolumeDisks(m api.Migration) iter.Seq2[string, string] {
	return func(yield func(volume, place string) bool) {
		for _, d := range m.Disks {
			if !yield(d.Volume, d.Place) {
				return
			}
		}
		if m.Clone == nil {
			return
		}
		for _, v := range m.Clone.Volumes {
			place := v.Attach.NBD
			if m.Clone.Filled && v.Place != "" {
				place = v.Place
			}
			if place != "" && !yield(v.Volume, place) {
				return
			}
		}
	}
}

func (m *Machine) commandLine(places []string) string {
	parts := []string{"qemu-system-x86_64 -accel kvm -cpu host", "-name " + shell.Quote(nameOption(m.Name)), fmt.Sprintf("-smp %d", m.CPUs),
		fmt.Sprintf("-m %d", m.MemoryBytes>>20)}
	if slices.ContainsFunc(places, usesTLS) {
		parts = append(parts, tlsObject)
	}
	for i, p := range places {
		device := fmt.Sprintf("-device virtio-blk-pci,drive=disk%d", i) + blockOptions(m.BlockSizes[p])
		if m.OverlayDir != "" {
			parts = append(parts, "-blockdev "+shell.Quote(fmt.Sprintf("driver=qcow2,node-name=disk%d,file.driver=file,file.filename=%s,file.cache.direct=on", i, escapeCommas(m.overlayPath(i)))),
				device)
			continue
		}
		option := fmt.Sprintf("driver=host_device,filename=%s,cache.direct=on", escapeCommas(p))
		switch {
		case usesTLS(p):
			option = "driver=nbd," + nbdOptions(p) + tlsOption
		case isURI(p):
			option = fmt.Sprintf("driver=nbd,%s", nbdOptions(p))
		case !strings.HasPrefix(p, "/dev/"):
			option = fmt.Sprintf("driver=file,filename=%s,cache.direct=on", escapeCommas(p))
		}
		parts = append(parts, "-blockdev "+shell.Quote(fmt.Sprintf("%s,node-name=place%d", option, i)),
			fmt.Sprintf("-blockdev driver=raw,node-name=disk%d,file=place%d", i, i), device)
	}
	return strings.Join(append(parts, "-nic user,model=virtio-net-pci"), " \\\n  ")
}

// overlayPath returns the path of the qcow2 overlay for the disk with the given index.
func (m *Machine) overlayPath(number int) string {
	return filepath.Join(m.OverlayDir, fmt.Sprintf("%s-%d.qcow2", strings.ReplaceAll(m.Name, "/", "_"), number))
}

// OverlayCommands returns the shell commands that create the qcow2 overlays, or nil if the machine has none.
func (m *Machine) OverlayCommands(places []string) (out []string) {
	if m.OverlayDir == "" {
		return nil
	}
	for i, p := range places {
		out = append(out, fmt.Sprintf("qemu-img create -q -f qcow2 -F raw -b %s %s", shell.Quote(p), shell.Quote(m.overlayPath(i))))
	}
	return out
}

// escapeCommas doubles the commas in the value of a QEMU option, because a single comma ends the value.
func escapeCommas(s string) string { return strings.ReplaceAll(s, ",", ",,") }

func isURI(place string) bool { return !filepath.IsAbs(place) && strings.Contains(place, "://") }

func usesTLS(place string) bool { return isURI(place) && strings.HasPrefix(place, "nbds") }

// nameOption returns the value for QEMU's -name. QEMU takes the text before the first = or comma as a key, so such names need
// guest=.
func nameOption(name string) string {
	if strings.ContainsAny(name, "=,") {
		return "guest=" + escapeCommas(name)
	}
	return name
}

// reconnectSeconds is how long QEMU holds requests while the server is unreachable. Without it, they fail at once as disk errors.
const reconnectSeconds = 300

// nbdOptions are the options of QEMU's NBD driver for a URI (nbd-uri specification: nbd, nbds, nbd+unix).
func nbdOptions(uri string) string {
	u, err := url.Parse(uri)
	if err != nil {
		return "uri=" + escapeCommas(uri)
	}
	export := ",export=" + escapeCommas(strings.TrimPrefix(u.Path, "/")) + fmt.Sprintf(",reconnect-delay=%d", reconnectSeconds)
	if socket := u.Query().Get("socket"); socket != "" {
		return "server.type=unix,server.path=" + escapeCommas(socket) + export
	}
	return "server.type=inet,server.host=" + escapeCommas(u.Hostname()) + ",server.port=" + cmp.Or(u.Port(), "10809") + export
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

// newBlocksXML returns the element that sets a disk's block size, or nil for the default of 512 bytes.
func newBlocksXML(size int) *blocksXML {
	if size <= 512 {
		return nil
	}
	return &blocksXML{size, size}
}

// blockOptions is like newBlocksXML, for the options of a QEMU device.
func blockOptions(size int) string {
	if size <= 512 {
		return ""
	}
	return fmt.Sprintf(",logical_block_size=%d,physical_block_size=%[1]d", size)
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

func (m *Machine) domain(places []string) (string, error) {
	d := domainXML{Type: "kvm", Name: m.Name, Memory: memoryXML{Unit: "MiB", Value: m.MemoryBytes >> 20}, CPUs: m.CPUs}
	d.OS.Type = typeXML{"x86_64", "hvm"}
	d.CPU.Mode = "host-passthrough"
	d.Interface.Type, d.Interface.Source.Network, d.Interface.Model.Type, d.Console.Type = "network", "default", "virtio", "pty"
	for i, p := range places {
		disk := newDiskXML(p, i)
		disk.Blocks = newBlocksXML(m.BlockSizes[p])
		if m.OverlayDir != "" {
			disk.Type, disk.Source, disk.Driver.Type = "file", sourceXML{File: m.overlayPath(i)}, "qcow2"
		}
		d.Disks = append(d.Disks, disk)
	}
	b, err := xml.MarshalIndent(d, "", "  ")
	return string(b), err
}

func newDiskXML(place string, number int) diskXML {
	d := diskXML{Type: "file", Device: "disk", Source: sourceXML{File: place}}
	d.Driver.Name, d.Driver.Type, d.Driver.Cache = "qemu", "raw", "none"
	d.Target.Dev, d.Target.Bus = "vd"+string(rune('a'+number)), "virtio"
	switch u, err := url.Parse(place); {
	case isURI(place) && err == nil:
		d.Type, d.Source = "network", sourceXML{Protocol: "nbd", Name: strings.TrimPrefix(u.Path, "/"), Host: &hostXML{Name: u.Hostname(), Port: cmp.Or(u.Port(), "10809")}}
		if socket := u.Query().Get("socket"); socket != "" {
			d.Source.Host = &hostXML{Transport: "unix", Socket: socket}
		}
		if usesTLS(place) {
			d.Source.TLS = "yes"
		}
	case strings.HasPrefix(place, "/dev/"):
		d.Type, d.Source = "block", sourceXML{Dev: place}
	}
	return d
}
