package machinedef

import (
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// FileBytesMax limits the files that this package parses.
const FileBytesMax = 1 << 20

// Imported is a definition that was read from a file.
type Imported struct {
	// Definition is valid once each of its disks has a volume. Only Weir's YAML names volumes.
	Definition Definition
	// Sources has one entry for each disk of Definition.
	Sources []DiskSource
	// VariablesFile is the path of the UEFI variable store on the source's hypervisor, if the file
	// states one.
	VariablesFile string
	// Dropped describes each part of the source that the definition omits or replaces.
	Dropped []string

	parts []droppedPart // one for each entry of Dropped
}

// DiskSource identifies a disk in the file from which a definition was read.
type DiskSource struct {
	Device string // such as vda or scsi0:1
	File   string // the disk's image, device or export; may be empty
}

// builder collects the result of a parser. It keeps the first error, so that a parser can continue
// without checks.
type builder struct {
	Imported
	lines map[string]int // the line of each field of the definition, by the field's path or that of its list item
	err   error
}

func newBuilder() *builder {
	return &builder{Imported: Imported{Definition: Definition{CPUs: 1, Firmware: api.FirmwareBIOS}}, lines: map[string]int{}}
}

// value is a text in a source file.
type value struct {
	text string
	line int // from 1; 0 if the file does not have the value
}

func (b *builder) fail(line int, format string, args ...any) {
	if b.err == nil {
		b.err = lineError(line, format, args...)
	}
}

func lineError(line int, format string, args ...any) error {
	if line == 0 {
		return fmt.Errorf("%w: %s", api.ErrInvalid, fmt.Sprintf(format, args...))
	}
	return fmt.Errorf("%w: line %d: %s", api.ErrInvalid, line, fmt.Sprintf(format, args...))
}

// number parses a decimal number that is not negative. It returns absent if the file does not have
// the value.
func (b *builder) number(what string, v value, absent int) int {
	if v.line == 0 {
		return absent
	}
	n, err := strconv.ParseUint(v.text, 10, strconv.IntSize-1)
	if err != nil {
		b.fail(v.line, "%s: %.40q is not a whole number", what, v.text)
		return absent
	}
	return int(n)
}

func (b *builder) setCPUs(v value) {
	b.Definition.CPUs, b.lines["cpus"] = b.number("processors", v, 1), v.line
}

// setTopology follows setCPUs. It stores only what differs from the default.
func (b *builder) setTopology(line, sockets, threads int) {
	d := &b.Definition
	if min(sockets, threads) < 1 || max(sockets, threads) > CPUsMax || d.CPUs%(sockets*threads) != 0 {
		b.drop(line, "the processor topology; the machine gets one socket")
		return
	}
	if sockets > 1 {
		d.Sockets = sockets
	}
	if threads > 1 {
		d.Threads = threads
	}
}

// setCoresPerSocket is setTopology for VMware's setting, which may be absent or 0.
func (b *builder) setCoresPerSocket(v value) {
	if cores := b.number("cores per socket", v, 0); cores > 0 {
		b.setTopology(v.line, b.Definition.CPUs/cores, 1)
	}
}

// setClock stores the clock if it is not the default of the operating system, which must be set.
func (b *builder) setClock(local bool) {
	clock := api.ClockUTC
	if local {
		clock = api.ClockLocal
	}
	if clock != Clock(b.Definition) {
		b.Definition.Clock = clock
	}
}

// setMemory sets the memory to v times unit bytes.
func (b *builder) setMemory(v value, unit int64) {
	n := int64(b.number("memory", v, 0))
	switch {
	case v.line == 0:
		b.fail(0, "the file does not state the size of the memory")
	case n > math.MaxInt64/unit:
		b.fail(v.line, "memory: %s is too large", v.text)
	}
	b.Definition.MemoryBytes, b.lines["memory"] = n*unit, v.line
}

// setUUID accepts 32 hexadecimal digits with any spaces and hyphens.
func (b *builder) setUUID(v value) {
	id := strings.ToLower(strings.NewReplacer(" ", "", "-", "").Replace(v.text))
	if len(id) == 32 {
		id = strings.Join([]string{id[:8], id[8:12], id[12:16], id[16:20], id[20:]}, "-")
	}
	b.Definition.UUID, b.lines["uuid"] = id, v.line
}

func (b *builder) addDisk(line int, d Disk, source DiskSource) {
	if d.Serial != "" && !serialPattern.MatchString(d.Serial) {
		b.drop(line, "the serial number %.60q, which is not 1 to 36 letters, digits and _.+-", d.Serial)
		d.Serial = ""
	}
	d.WWN = canonicalWWN(d.WWN)
	if !validWWN(d) {
		b.drop(line, "the WWN %.40q; only SCSI and IDE disks can have one, of 16 hexadecimal digits", d.WWN)
		d.WWN = ""
	}
	b.lines[fmt.Sprintf("disks[%d]", len(b.Sources))] = line
	b.Definition.Disks, b.Sources = append(b.Definition.Disks, d), append(b.Sources, source)
}

// addNIC adds an interface. It replaces a model that Weir does not offer with one for which every
// current guest has a driver.
func (b *builder) addNIC(line int, mac value, model, network string) *NIC {
	nic := NIC{MAC: canonicalMAC(mac.text), Model: api.NICModel(strings.ToLower(model)), Network: network}
	if !slices.Contains(nicModels, nic.Model) {
		b.drop(line, "the network adapter model %.40q; the machine gets %s", model, api.NICE1000E)
		nic.Model = api.NICE1000E
	}
	field := fmt.Sprintf("nics[%d]", len(b.Definition.NICs))
	b.lines[field], b.lines[field+".mac"] = line, mac.line
	b.Definition.NICs = append(b.Definition.NICs, nic)
	return &b.Definition.NICs[len(b.Definition.NICs)-1]
}

func canonicalWWN(s string) string { return strings.TrimPrefix(strings.ToLower(s), "0x") }

// canonicalMAC returns a MAC address in the form that a definition requires, and other text
// unchanged.
func canonicalMAC(s string) string {
	if mac, err := net.ParseMAC(strings.TrimSpace(s)); err == nil {
		return mac.String()
	}
	return s
}

// finish validates the definition, and reports an invalid field with its line.
func (b *builder) finish() (Imported, error) {
	if b.err != nil {
		return Imported{}, b.err
	}

	bad := check(b.Definition, false)
	if bad == nil {
		return b.Imported, nil
	}

	line := b.lines[bad.field]
	if item, _, _ := strings.Cut(bad.field, "."); line == 0 {
		line = b.lines[item]
	}
	return Imported{}, lineError(line, "%v", bad)
}

func checkFileSize(text []byte) error {
	if len(text) > FileBytesMax {
		return lineError(0, "the file is larger than 1 MiB, so it is not a machine definition")
	}
	return nil
}
