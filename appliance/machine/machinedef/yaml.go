package machinedef

import (
	"cmp"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/strict"
	"github.com/weirstor/weir/appliance/config"
)

// yamlMachine is a Definition as people write it.
type yamlMachine struct {
	CPUs          int          `yaml:"cpus"`
	Sockets       int          `yaml:"sockets,omitempty"`
	Threads       int          `yaml:"threads,omitempty"`
	Memory        string       `yaml:"memory"`
	Firmware      api.Firmware `yaml:"firmware"`
	Chipset       api.Chipset  `yaml:"chipset,omitempty"`
	OS            api.GuestOS  `yaml:"os,omitempty"`
	Clock         api.Clock    `yaml:"clock,omitempty"`
	UUID          string       `yaml:"uuid,omitempty"`
	Disks         []yamlDisk   `yaml:"disks,omitempty"`
	NICs          []yamlNIC    `yaml:"nics,omitempty"`
	UEFIVariables string       `yaml:"uefi_variables,omitempty"`
}

type yamlDisk struct {
	Volume            string      `yaml:"volume"`
	Bus               api.DiskBus `yaml:"bus"`
	Boot              int         `yaml:"boot,omitempty"`
	Serial            string      `yaml:"serial,omitempty"`
	BlockSize         int         `yaml:"block_size,omitempty"`
	PhysicalBlockSize int         `yaml:"physical_block_size,omitempty"`
	WWN               string      `yaml:"wwn,omitempty"`
	ID                string      `yaml:"id,omitempty"`
	Encrypted         bool        `yaml:"encrypted,omitempty"`

	Discard bool            `yaml:"discard,omitempty"`
	PCI     api.PCIPosition `yaml:"pci,omitempty,flow"`
	Target  int             `yaml:"target,omitempty"`
	Unit    int             `yaml:"unit,omitempty"`
}

type yamlNIC struct {
	MAC       string          `yaml:"mac,omitempty"`
	Model     api.NICModel    `yaml:"model"`
	Network   string          `yaml:"network,omitempty"`
	PortGroup string          `yaml:"port_group,omitempty"`
	LinkDown  bool            `yaml:"link_down,omitempty"`
	PCI       api.PCIPosition `yaml:"pci,omitempty,flow"`
	ACPIIndex int             `yaml:"acpi_index,omitempty"`
}

// FormatYAML returns d in the form that Parse reads, without its warnings.
func FormatYAML(d Definition) (string, error) {
	m := yamlMachine{d.CPUs, d.Sockets, d.Threads, exactSize(d.MemoryBytes), d.Firmware, d.Chipset, d.OS, d.Clock, d.UUID, nil, nil, d.UEFIVariables}
	for _, disk := range d.Disks {
		m.Disks = append(m.Disks, yamlDisk(disk))
	}

	for _, nic := range d.NICs {
		m.NICs = append(m.NICs, yamlNIC(nic))
	}

	var out strings.Builder
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	err := cmp.Or(e.Encode(m), e.Close())
	return out.String(), err
}

// exactSize formats a size in the largest unit that divides it.
func exactSize(bytes int64) string {
	for i, unit := range []string{"GiB", "MiB", "KiB"} {
		if shift := 30 - 10*i; bytes%(1<<shift) == 0 {
			return fmt.Sprint(bytes>>shift, unit)
		}
	}
	return fmt.Sprint(bytes)
}

func parseYAML(text []byte) (Imported, error) {
	var m yamlMachine
	root, err := strict.Parse(text)
	if err == nil {
		err = strict.DecodeNode(root, &m)
	}
	if err != nil {
		return Imported{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	b := newBuilder()
	b.noteLines(root, "")

	for _, key := range []string{"cpus", "memory", "firmware"} {
		if b.lines[key] == 0 {
			b.fail(0, "%s is missing; cpus, memory and firmware are required", key)
		}
	}

	memory, err := config.ParseSize(m.Memory)
	if err != nil {
		b.fail(b.lines["memory"], "memory: %v", err)
	}

	d := &b.Definition
	*d = Definition{
		CPUs:          m.CPUs,
		MemoryBytes:   int64(memory),
		Firmware:      lower(m.Firmware),
		Chipset:       lower(m.Chipset),
		OS:            lower(m.OS),
		UEFIVariables: m.UEFIVariables,
	}

	d.Sockets, d.Threads, d.Clock = m.Sockets, m.Threads, lower(m.Clock)
	if n := max(m.Sockets, 1) * max(m.Threads, 1); n > 0 && m.CPUs%n != 0 {
		b.fail(b.lines["cpus"], "cpus: %d is not a multiple of sockets times threads", m.CPUs)
	}

	b.setUUID(value{m.UUID, b.lines["uuid"]})
	for i, disk := range m.Disks {
		if disk.Volume == "" {
			b.fail(b.lines[fmt.Sprintf("disks[%d]", i)], "the disk has no volume")
		}
		disk.Bus, disk.WWN = cmp.Or(lower(disk.Bus), defaultBus(*d)), canonicalWWN(disk.WWN)
		d.Disks, b.Sources = append(d.Disks, Disk(disk)), append(b.Sources, DiskSource{Device: disk.Volume})
	}

	for _, nic := range m.NICs {
		nic.MAC, nic.Model = canonicalMAC(nic.MAC), cmp.Or(lower(nic.Model), defaultNIC(d.OS))
		d.NICs = append(d.NICs, NIC(nic))
	}

	return b.finish()
}

func lower[T ~string](s T) T { return T(strings.ToLower(string(s))) }

// noteLines records the line of every key and list item below n. It does not follow aliases.
func (b *builder) noteLines(n *yaml.Node, path string) {
	for i, child := range n.Content {
		field := fmt.Sprintf("%s[%d]", path, i)
		if n.Kind == yaml.MappingNode {
			if i%2 == 0 {
				continue
			}
			field = strings.TrimPrefix(path+"."+n.Content[i-1].Value, ".")
		}
		b.lines[field] = child.Line
		b.noteLines(child, field)
	}
}
