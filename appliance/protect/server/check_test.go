package server

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/tests/testenv"
)

func TestReportAndDefinition(t *testing.T) {
	s := newFakeServer(t)
	inv := s.inventory()
	r, disks, err := inv.report(t.Context(), s.Host, nil, selection{})
	s.must(err)

	var lines []string
	for _, d := range r.Disks {
		lines = append(lines, fmt.Sprint(d.Device, " ", d.Protected, " ", d.Mounts, " ", strings.Split(d.Reason, ",")[0]))
	}

	if want := []string{"nvme0n1 true [/srv/my data] ", "sda true [/ /srv/my data] ", "sdb false [/media/stick] it is removable; name it with --disk to protect it",
		"sdc false [] it is attached over a storage network"}; !slices.Equal(lines, want) {
		t.Errorf("disks:\n%q, want\n%q", lines, want)
	}

	if got := fmt.Sprint(trackedDisks(disks)); got != "[{1073741824 [2590 2591]} {1073741824 [80]}]" {
		t.Errorf("tracked: %s, want the hidden NVMe path too", got)
	}
	if got := fmt.Sprint(inv.writableMounts(disks), inv.mounts[0].Start, inv.mounts[1].Start); got != "[/ /srv/my data] 1048576 -1" {
		t.Errorf("mounts to freeze, and their offsets: %s", got)
	}

	def := inv.definition(s.Host, installation{
		Settings:  Settings{Machine: "db"},
		Bus:       api.BusSATA,
		selection: r.selection,
	}, disks, copyPlan{})

	s.must(machinedef.Validate(def))

	want := api.MachineDefinition{
		CPUs:        2,
		MemoryBytes: 7936 << 20,
		Firmware:    api.FirmwareBIOS,
		OS:          api.GuestLinux,
		Disks: []api.MachineDisk{{
			Volume:    "db-nvme0n1",
			Bus:       api.BusSCSI,
			BlockSize: 4096,
		}, {
			Volume:    "db-sda",
			Bus:       api.BusSATA,
			Boot:      1,
			BlockSize: 512,
		}},
		NICs: []api.MachineNIC{{
			MAC:     "52:54:00:00:00:01",
			Model:   api.NICVirtio,
			Network: "eno1",
		}, {
			MAC:     "52:54:00:00:00:02",
			Model:   api.NICVirtio,
			Network: "eno2",
		}},
	}

	if !reflect.DeepEqual(def, want) {
		t.Errorf("definition:\n%+v, want\n%+v", def, want)
	}
}

func TestBootWarnings(t *testing.T) {
	if runtime.GOARCH != "amd64" {
		testenv.Missing(t, "needs an x86-64 processor, because machines are defined only for that")
	}

	for _, c := range []struct {
		files []string
		bus   api.DiskBus
		want  string
	}{
		{nil, api.BusSATA, ""},
		{[]string{"boot/initrd.img-6.1.0", "a/virtio_pci.ko\na/virtio_blk.ko.zst"}, api.BusVirtio, ""},
		{[]string{"boot/initrd.img-6.1.0", "a/megaraid_sas.ko", "etc/initramfs-tools/modules", ""}, api.BusVirtio, "weir protect server --prepare"},
		{[]string{"usr/bin/lsinitramfs", "#!/bin/sh\nexit 1"}, api.BusVirtio, "could not be listed"},
		{[]string{"etc/fstab", "/dev/sda1 / ext4"}, api.BusSATA, "/etc/fstab names /dev/sda1,"},
		{[]string{"proc/cmdline", "root=/dev/nvme0n1p2 ro"}, api.BusSATA, "command line names /dev/nvme0n1p2,"},
		{[]string{"etc/network/interfaces", "iface eno1 inet dhcp"}, api.BusSATA, "names the interface eno1"},
		{[]string{"etc/netplan/a.yaml", "eno1:\n match:\n  macaddress: 52:54:00:00:00:01"}, api.BusSATA, ""},
		{[]string{"etc/crypttab", "data UUID=1 none tpm2-device=auto"}, api.BusSATA, "TPM"},
		{[]string{"etc/cloud/cloud.cfg", ""}, api.BusSATA, "cloud-init"},
		{[]string{"sys/firmware/efi/x", "", "boot/efi/EFI/debian/grubx64.efi", ""}, api.BusSATA, "no fallback loader"},
		{[]string{"sys/firmware/efi/x", "", "boot/efi/EFI/boot/bootx64.efi", ""}, api.BusSATA, ""},
	} {
		s := newFakeServer(t)
		s.put("/", c.files...)
		s.detach("sdc")
		r, _, err := s.inventory().report(t.Context(), s.Host, nil, selection{})
		s.must(err)
		got := slices.DeleteFunc(r.Warnings, func(w string) bool { return strings.HasPrefix(w, "This kernel") })
		if r.Bus != c.bus || len(got) != min(len(c.want), 1) || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%q: bus %s and %q, want %s and %q", c.files, r.Bus, got, c.bus, c.want)
		}
	}
}

func TestRefusals(t *testing.T) {
	s := newFakeServer(t)
	s.disk("pci/pmem0", "259:8")
	s.must(os.RemoveAll(s.Path("/sys/block/pmem0/mq")))
	s.disk("pci/sdd", "8:48", "queue/zoned", "host-managed")
	s.disk("pci/sde", "8:64", "holders/dm-1/dm/uuid", "mpath-36")
	s.disk("pci/sdf", "8:80")
	s.put("/", "proc/self/mountinfo", "1 0 8:80 / /shared rw - gfs2 /dev/sdf rw")

	for disk, want := range map[string]string{
		"":           "no request queue",
		"pmem0":      "weir-mirror",
		"/dev/sdd":   "zoned",
		"sde":        "multipath",
		"sdf":        "other hosts write",
		"loop0":      "weir-mirror",
		"/dev/sda1":  "--disk /dev/sda",
		"dm-0":       "--disk /dev/nvme0n1 --disk /dev/sda",
		"/dev/none":  "not a block device",
		"/etc/fstab": "not a block device",
	} {
		_, _, err := s.inventory().report(t.Context(), s.Host, strings.Fields(disk), selection{})
		if !errors.Is(err, api.ErrInvalid) && !errors.Is(err, api.ErrUnsupported) || !strings.Contains(api.ProblemOf(err).Error(), want) {
			t.Errorf("--disk %s: %v, want %q", disk, err, want)
		}
	}
}

func TestDisksThatChange(t *testing.T) {
	s := newFakeServer(t)
	expect := func(chosen selection, want string) {
		t.Helper()
		inv := s.inventory()
		disks, err := inv.find(chosen)
		got := ""
		for i, d := range disks {
			got += chosen.Disks[i].Name + "=" + d.Device + " "
		}
		if got += fmt.Sprint(inv.uncopied(chosen), " ", err); !strings.HasPrefix(got, want) {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}

	choose := func(before selection, paths ...string) selection {
		t.Helper()
		chosen, err := s.inventory().choose(s.Host, paths, before)
		s.must(err)
		return chosen
	}

	named := choose(selection{}, "/dev/sda", "sdc")
	s.put("/", "proc/self/mountinfo", "")
	expect(choose(named), "sda=sda sdc=sdc [] <nil>")

	// A disk on a storage network must be copied, or left out by naming the others.
	all := choose(selection{})
	expect(all, "nvme0n1=nvme0n1 sda=sda [Disk sdc is not protected, because it is attached over a storage network")
	expect(choose(all, "sda", "nvme0n1"), "nvme0n1=nvme0n1 sda=sda [] <nil>")

	s.detach("sdc")
	named = choose(selection{}, "/dev/sda")
	s.detach("sda")
	expect(all, "[] disk sda (naa.1) is missing")
	expect(choose(all), "nvme0n1=nvme0n1 [] <nil>")

	// After a reboot, a new disk has taken the old one's device name.
	s.must(os.Remove(s.Path("/dev/sda")))
	s.disk("other/sda", "8:96", "device/wwid", "naa.3")
	s.disk("other/sdx", "8:112", "device/wwid", "naa.1")
	expect(s.inventory().follow(s.Host, named), "sda=sdx [Disk sda is not protected, because it is new")
	expect(s.inventory().follow(s.Host, all), "nvme0n1=nvme0n1 sda=sdx sda-2=sda [] <nil>")
	expect(choose(all), "nvme0n1=nvme0n1 sda-2=sda sda=sdx [] <nil>")
}

func TestNewDisksAreStored(t *testing.T) {
	s := newFakeServer(t)
	chosen, err := s.inventory().choose(s.Host, nil, selection{})
	s.must(err)
	agent := source{installation: installation{selection: chosen}, host: s.Host}
	s.must(agent.save(s.Host))
	s.disk("pci/sdd", "8:48")
	s.disk("pci/usb2/sde", "8:64")
	s.disk("pci/sdf", "8:80", "queue/zoned", "host-managed")
	s.must(agent.followDisks())
	s.must(agent.followDisks())
	stored, err := load(s.Host)
	s.must(err)

	if !stored.equal(agent.selection) || len(stored.Disks) != 3 || stored.Disks[2].Name != "sdd" {
		t.Errorf("stored %+v, and running with %+v; want only sdd to be added", stored.Disks, agent.Disks)
	}
}

func TestPartOfAFileSystemIsRefused(t *testing.T) {
	for _, c := range []struct {
		level, own, other string
		whole             bool
	}{
		{"", "", "", false},
		{"raid0", "in_sync", "in_sync", false},
		{"raid1", "in_sync", "in_sync", true},
		{"raid1", "faulty", "in_sync", false},
		{"raid1", "spare", "in_sync", false},
		{"raid5", "in_sync", "spare", true},
	} {
		s := newFakeServer(t)
		s.put("/sys/block/dm-0/md", "level", c.level, "dev-sda2/state", c.own, "dev-nvme0n1/state", c.other)
		r, _, refusal := s.inventory().report(t.Context(), s.Host, []string{"sda"}, selection{})
		agent := source{installation: installation{selection: r.selection}, host: s.Host}
		_, _, failure := agent.inspect()
		if (refusal == nil) != c.whole || (failure == nil) != c.whole {
			t.Fatalf("%+v: the check returns %v, and a round %v", c, refusal, failure)
		}

		if !c.whole {
			advised := strings.Split(strings.TrimSpace(api.ProblemOf(failure).Action), " --disk ")[1:]
			_, _, err := s.inventory().report(t.Context(), s.Host, advised, r.selection)
			s.must(err)
		}
	}
}

func TestDefinitionSaysWhatTheCopyCannotDo(t *testing.T) {
	s := newFakeServer(t)
	s.put("/sys/firmware/efi/efivars", "x", "")
	s.must(os.WriteFile(s.Path("/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c"), []byte{6, 0, 0, 0, 1}, 0o600))
	inv := s.inventory()
	r, disks, err := inv.report(t.Context(), s.Host, []string{"sdc"}, selection{})
	s.must(err)
	def := inv.definition(s.Host, installation{selection: r.selection}, disks, inv.planCopy(t.Context(), s.Host, disks, new(listings)))
	if !def.Unbootable || def.Firmware != api.FirmwareUEFI || !slices.Contains(def.Warnings, machinedef.SecureBootWarning) {
		t.Errorf("without the boot disk, and with Secure Boot: %+v", def)
	}
}
