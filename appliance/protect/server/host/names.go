package host

import (
	"cmp"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/appliance/machine/machinedef"
)

// Card is a network card.
type Card struct {
	Name   string `json:"name"`
	MAC    string `json:"mac"` // of a bond's member, its permanent address
	Virtio bool   `json:"-"`
}

// Cards returns the network cards that a copy has, in the copy's order.
func (h Host) Cards() (cards []Card) {
	var names []string
	for _, device := range h.glob("/sys/class/net/*/device") {
		names = append(names, filepath.Base(filepath.Dir(device)))
	}

	for _, name := range Arrange(names) {
		dir := "/sys/class/net/" + name
		mac, err := net.ParseMAC(cmp.Or(h.text(dir, "bonding_slave/perm_hwaddr"), h.text(dir, "address")))
		if err != nil || len(mac) != 6 || mac[0]&1 == 1 || len(cards) == machinedef.NICsMax ||
			slices.ContainsFunc(cards, func(c Card) bool { return c.MAC == mac.String() }) {
			continue
		}
		cards = append(cards, Card{name, mac.String(), h.driver("/sys/class/net", name) == "virtio_net"})
	}

	return cards
}

func (h Host) driver(class, device string) string {
	return filepath.Base(h.resolve(class, device, "device/driver"))
}

var numberedName = regexp.MustCompile(`^(?:eth(\d{1,4})|vd([a-z]{1,3})\d*)$`)

// Position returns the position, from 0, at which the kernel gives a virtio device a name such as
// eth1, vdb or vdb1. For other names it returns -1.
func Position(name string) int {
	m := numberedName.FindStringSubmatch(name)
	if m == nil {
		return -1
	}

	n, err := strconv.Atoi(m[1])
	if err == nil {
		return n
	}

	for _, letter := range m[2] {
		n = n*26 + int(letter-'a') + 1
	}

	return n - 1
}

// Arrange orders the names of cards or of disks so that as many as possible are at their Position.
func Arrange(names []string) []string {
	arranged := make([]string, len(names))
	var others []string
	for _, name := range names {
		if at := Position(name); at >= 0 && at < len(names) {
			arranged[at] = name
		} else {
			others = append(others, name)
		}
	}

	for _, name := range others {
		arranged[slices.Index(arranged, "")] = name
	}

	return arranged
}

// HardwareLinks returns, for each block device, its links below /dev that depend on the hardware,
// without the prefix /dev/.
func (h Host) HardwareLinks() map[string][]string {
	links := map[string][]string{}
	for _, link := range slices.Concat(h.glob("/dev/disk/by-id/*"), h.glob("/dev/disk/by-path/*")) {
		if hardwareName.MatchString(link) {
			device := filepath.Base(h.resolve(link))
			links[device] = append(links[device], strings.TrimPrefix(link, "/dev/"))
		}
	}
	return links
}
