package machinedef

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/strict"
)

var (
	proxmoxDisk    = regexp.MustCompile(`^(ide|scsi|sata|virtio)[0-9]+$`)
	proxmoxNIC     = regexp.MustCompile(`^net[0-9]+$`)
	proxmoxDropped = regexp.MustCompile(`^((hostpci|usb|parallel|audio|virtiofs|unused|ipconfig|numa)[0-9]+|args|hookscript|ivshmem|affinity|hugepages|cpu|amd-sev)$`)
	proxmoxModel   = regexp.MustCompile(`^(virtio|e1000.*|vmxnet3|rtl8139|pcnet|ne2k_.*|i825.*)$`)
)

// parseProxmox reads the current state from the configuration of a Proxmox VE virtual machine
// (qm.conf(5)), and ignores its snapshots.
func parseProxmox(text []byte) (Imported, error) {
	s, err := parseSettings(text, ":")
	if err != nil {
		return Imported{}, err
	}
	if root := s["rootfs"]; root.line != 0 {
		return Imported{}, lineError(root.line, "this is the configuration of a container, which has no boot disk")
	}

	b := newBuilder()
	d := &b.Definition
	b.setCPUs(cmp.Or(s["vcpus"], s["cores"], s["sockets"]))

	if s["vcpus"].line == 0 && s["cores"].line != 0 {
		d.CPUs = min(d.CPUs, 1<<15) * min(b.number("sockets", s["sockets"], 1), 1<<15)
	}

	b.setTopology(s["sockets"].line, b.number("sockets", s["sockets"], 1), 1)
	if d.MemoryBytes = 512 << 20; s["memory"].line != 0 {
		b.setMemory(value{properties(s["memory"], "current")["current"], s["memory"].line}, 1<<20)
	}

	b.setUUID(value{properties(s["smbios1"], "")["uuid"], s["smbios1"].line})
	if system := s["ostype"].text; strings.HasPrefix(system, "w") {
		d.OS = api.GuestWindows
	} else if strings.HasPrefix(system, "l2") {
		d.OS = api.GuestLinux
	}

	if local := s["localtime"]; local.line != 0 {
		b.setClock(proxmoxBool(local.text))
	}

	b.proxmoxBoot(s)
	b.proxmoxDisks(s)
	for _, key := range s.matching(proxmoxNIC) {
		b.proxmoxNIC(key, s[key])
	}

	for _, key := range s.matching(proxmoxDropped) {
		b.drop(s[key].line, "the setting %s", key)
	}

	if tpm := s["tpmstate0"]; tpm.line != 0 {
		b.dropTPM(tpm.line)
	}
	return b.finish()
}

// properties splits a value of the form VALUE,KEY=VALUE,… A value without a key gets the key
// unnamed.
func properties(v value, unnamed string) map[string]string {
	found := map[string]string{}
	for item := range strings.SplitSeq(v.text, ",") {
		key, text, named := strings.Cut(item, "=")
		if !named {
			key, text = unnamed, item
		}
		if key = strings.TrimSpace(key); found[key] == "" {
			found[key] = strings.TrimSpace(text)
		}
	}
	return found
}

func proxmoxBool(text string) bool {
	on, _ := strict.Bool(text)
	return on || text == "1"
}

func (b *builder) proxmoxBoot(s settings) {
	d := &b.Definition
	if arch := s["arch"]; arch.line != 0 && arch.text != "x86_64" {
		b.fail(arch.line, "the architecture is %.40q, and Weir describes only x86 machines", arch.text)
	}
	if d.Chipset = api.ChipsetI440FX; strings.Contains(strings.ToLower(s["machine"].text), "q35") {
		d.Chipset = api.ChipsetQ35
	}

	switch bios := s["bios"]; strings.ToLower(bios.text) {
	case "seabios", "":
		return
	case "ovmf":
	default:
		b.fail(bios.line, "bios: %.40q is neither seabios nor ovmf", bios.text)
	}

	store := properties(s["efidisk0"], "file")
	d.Firmware, b.VariablesFile = api.FirmwareUEFI, store["file"]
	if !proxmoxBool(store["pre-enrolled-keys"]) {
		return
	}

	if d.Chipset == api.ChipsetQ35 {
		d.Firmware = api.FirmwareUEFISecure
	} else {
		b.drop(s["efidisk0"].line, "Secure Boot, which libvirt offers only with the chipset q35")
	}
}

func (b *builder) proxmoxDisks(s settings) {
	order := strings.Split(cmp.Or(properties(s["boot"], "legacy")["order"], s["bootdisk"].text), ";")
	for _, key := range s.matching(proxmoxDisk) {
		drive, line := properties(s[key], "file"), s[key].line
		if drive["media"] == "cdrom" {
			b.drop(line, "the cdrom drive %s", key)
			continue
		}

		bus := api.DiskBus(strings.TrimRight(key, "0123456789"))
		if bus == api.BusIDE && b.Definition.Chipset == api.ChipsetQ35 {
			bus = api.BusSATA // on this chipset, Proxmox VE also attaches it to the SATA controller
		}

		if controller := cmp.Or(s["scsihw"].text, "lsi"); bus == api.BusSCSI && !strings.HasPrefix(controller, "virtio") {
			bus = api.BusSATA
			b.drop(line, "the SCSI controller %.40q of disk %s; the disk is attached as %s, which needs no additional driver", controller, key, bus)
		}

		b.dropProperties(line, "disk "+key, drive, "file volume media serial wwn size format cache aio iothread discard detect_zeroes ssd queues backup replicate")
		disk := Disk{
			Bus:       bus,
			Boot:      slices.Index(order, key) + 1,
			Serial:    drive["serial"],
			WWN:       drive["wwn"],
			BlockSize: 512,
		}

		disk.Discard = drive["discard"] == "on"
		b.addDisk(line, disk, DiskSource{key, cmp.Or(drive["file"], drive["volume"])})
	}

	renumberBoot(b.Definition.Disks)
}

func (b *builder) proxmoxNIC(key string, v value) {
	nic := properties(v, "model")
	model, mac := nic["model"], nic["macaddr"]
	for item := range strings.SplitSeq(v.text, ",") {
		if key, address, named := strings.Cut(strings.TrimSpace(item), "="); named && proxmoxModel.MatchString(key) {
			model, mac = key, address
		}
	}

	network := nic["bridge"]
	if nic["tag"] != "" {
		network += "." + nic["tag"]
	}

	b.addNIC(v.line, value{mac, v.line}, model, network).LinkDown = proxmoxBool(nic["link_down"])
	b.placeNIC(v.line, ProxmoxPosition(b.Definition.Chipset, b.number(key, value{strings.TrimPrefix(key, "net"), v.line}, 0)))
	b.dropProperties(v.line, "interface "+key, nic, "model macaddr bridge tag link_down queues "+model)
}

// dropProperties reports the properties that are set, and are not among the known names, which are
// separated by spaces.
func (b *builder) dropProperties(line int, owner string, set map[string]string, known string) {
	names := strings.Fields(known)
	for _, name := range slices.Sorted(maps.Keys(set)) {
		if set[name] != "" && set[name] != "0" && !slices.Contains(names, name) {
			b.drop(line, "the setting %.40s of %s", name, owner)
		}
	}
}

// ProxmoxPosition returns the position that Proxmox VE gives to the interface netN. It is zero from
// net6 on, where it depends on other devices.
func ProxmoxPosition(chipset api.Chipset, n int) api.PCIPosition {
	switch {
	case n >= 6:
		return api.PCIPosition{}
	case chipset == api.ChipsetQ35:
		return api.PCIPosition{Bus: 6, Slot: 18 + n, Bridge: api.BridgePCI}
	}
	return api.PCIPosition{Slot: 18 + n}
}
