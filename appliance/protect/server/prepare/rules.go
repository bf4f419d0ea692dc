package prepare

import (
	"crypto/sha256"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/appliance/protect/server/host"
)

// serialPrefix starts the serial numbers of a copy's disks. Virtio allows 20 bytes.
const serialPrefix = "weir-"

var (
	copySerial = regexp.MustCompile(`^` + serialPrefix + `[0-9a-f]{15}$`)
	plainName  = regexp.MustCompile(`^[\w#+./:=@-]+$`) // udev gives none of these characters a meaning
)

// Disk is a disk of the server, and the serial number by which the rules recognize its copy.
type Disk struct {
	Name   string `json:"name"`
	Serial string `json:"serial"`

	links []string // below /dev
}

// State is the preparation of a server, with the rules that its present hardware needs.
type State struct {
	Installed bool

	host   host.Host
	stored string // the content of rulesFile
	isCopy bool   // some of the stored rules apply to this machine
	disks  []Disk
	cards  []host.Card
}

// Inspect reads the state of a server that has the given disks.
func Inspect(h host.Host, disks []host.Disk) State {
	stored, err := os.ReadFile(h.Path(rulesFile))
	s := State{Installed: err == nil, host: h, stored: string(stored)}
	links := h.HardwareLinks()
	for _, d := range disks {
		s.disks = append(s.disks, Disk{d.Device, serialOf(d), linksOf(d, links[d.Device])})
		s.isCopy = s.isCopy || s.Installed && copySerial.MatchString(d.ID)
	}

	inForce, _, _ := strings.Cut(s.stored, s.sourceGuard())
	for _, c := range h.Cards() {
		if plainName.MatchString(c.Name) {
			s.cards = append(s.cards, c)
		}
		s.isCopy = s.isCopy || c.Virtio && strings.Contains(inForce, c.MAC)
	}

	return s
}

// serialOf prefers the disk's ID, because the rules in an initramfs must stay right when the
// kernel's names change.
func serialOf(d host.Disk) string {
	if copySerial.MatchString(d.ID) {
		return d.ID // the copy of a copy uses the same rules
	}
	key := d.ID
	if key == "" {
		key = d.Device
	}
	return fmt.Sprintf("%s%x", serialPrefix, sha256.Sum256([]byte(key)))[:20]
}

// linksOf leaves out the kernel's name and the PCI path of a virtio disk, because in the copy they
// may belong to another disk.
func linksOf(d host.Disk, links []string) []string {
	virtio := host.Position(d.Device) >= 0
	return slices.DeleteFunc(append([]string{d.Device}, links...), func(link string) bool {
		return !plainName.MatchString(link) || virtio && !strings.HasPrefix(link, "disk/by-id/")
	})
}

// partitionPrefix returns the name of a disk's partitions without their number.
func partitionPrefix(link string) string {
	switch {
	case strings.HasPrefix(link, "disk/"):
		return link + "-part"
	case withoutNumber(link) != link:
		return link + "p"
	}
	return link
}

func withoutNumber(name string) string { return strings.TrimRight(name, "0123456789") }

// Serial returns the serial number that the copy of a disk needs, or "" if the server is not
// prepared.
func (s State) Serial(device string) string {
	if i := slices.IndexFunc(s.disks, func(d Disk) bool { return d.Name == device }); i >= 0 && s.Installed {
		return s.disks[i].Serial
	}
	return ""
}

// Links reports whether the rules create a path below /dev in a copy that has the given disks.
func (s State) Links(path string, devices []string) bool {
	name := strings.TrimPrefix(path, "/dev/")
	for line := range strings.Lines(s.effective()) {
		_, links, _ := strings.Cut(line, `SYMLINK+="`)
		words := strings.Fields(strings.TrimSuffix(links, "\"\n"))
		if slices.Contains(words, name) || slices.Contains(words, withoutNumber(name)+"%n") {
			return slices.ContainsFunc(devices, func(device string) bool { return strings.Contains(line, s.Serial(device)) })
		}
	}
	return false
}

// Names reports whether the rules give a name to an interface of the copy.
func (s State) Names(name string) bool { return strings.Contains(s.effective(), `NAME="`+name+`"`) }

// effective returns the rules that the next recovery point has.
func (s State) effective() string {
	if s.isCopy || !s.Installed {
		return s.stored
	}
	return s.rules()
}

// sourceGuard skips the remaining rules on this machine. They are those for cards that are virtio
// cards here too, and would override a name that the administrator sets later.
func (s State) sourceGuard() string {
	if uuid := s.host.SystemUUID(); uuid != "" {
		return `ATTR{[dmi/id]product_uuid}=="` + uuid + `", GOTO="weir_end"` + "\n"
	}
	return `TEST!="/sys/class/dmi/id/product_uuid", GOTO="weir_end"` + "\n"
}

// lvmRules disable LVM's devices file in a copy. The initramfs may have its own, which must be gone
// before LVM's rule scans the disk.
const lvmRules = `KERNEL=="vd*", ATTRS{serial}=="` + serialPrefix + `???????????????", ENV{.WEIR_COPY}="1"
ENV{.WEIR_COPY}=="1", ENV{DEVTYPE}=="disk", TEST=="/etc/systemd/system/` + unit + `", ENV{SYSTEMD_WANTS}+="` + unit + `"
ENV{.WEIR_COPY}=="1", TEST!="/etc/systemd/system/` + unit + `", TEST=="` + host.LVMDevicesFile + `", PROGRAM="` + disableDevicesFile + `"
`

func (s State) rules() string {
	var b strings.Builder
	b.WriteString(notice + `ACTION=="remove", GOTO="weir_end"` + "\n" + `SUBSYSTEM!="block|net", GOTO="weir_end"` + "\n" + lvmRules)

	for _, d := range s.disks {
		var partitions []string
		for _, link := range d.links {
			partitions = append(partitions, partitionPrefix(link)+"%n")
		}
		if len(d.links) > 0 {
			const rule = `KERNEL=="vd*", ATTRS{serial}=="%s", ENV{DEVTYPE}=="%s", SYMLINK+="%s"` + "\n"
			fmt.Fprintf(&b, rule, d.Serial, "disk", strings.Join(d.links, " "))
			fmt.Fprintf(&b, rule, d.Serial, "partition", strings.Join(partitions, " "))
		}
	}

	return b.String() + s.cardRules(false) + s.sourceGuard() + s.cardRules(true) + `LABEL="weir_end"` + "\n"
}

// cardRules match the driver too, because bonds, bridges and VLANs have the address of a card.
func (s State) cardRules(virtio bool) string {
	var b strings.Builder
	for _, c := range s.cards {
		if c.Virtio == virtio {
			fmt.Fprintf(&b, `SUBSYSTEM=="net", ACTION=="add", DRIVERS=="virtio_net", ATTR{address}=="%s", NAME="%s"`+"\n", c.MAC, c.Name)
		}
	}
	return b.String()
}
