package hostconfig

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
)

// newMachine returns a small BIOS machine whose virtio disks are the volumes v0, v1 and so on.
func newMachine(name string, disks ...Disk) *Machine {
	m := &Machine{
		Name:       name,
		Definition: machinedef.Default(api.FirmwareBIOS),
		Disks:      map[string]Disk{},
		Networks:   []Network{{Libvirt: "default"}},
	}

	m.Definition.CPUs, m.Definition.MemoryBytes = 1, 64<<20
	for i, d := range disks {
		volume := fmt.Sprint("v", i)
		m.Disks[volume] = d
		m.Definition.Disks = append(m.Definition.Disks, machinedef.Disk{Volume: volume, Bus: api.BusVirtio})
	}

	return m
}

// fullMachine returns a machine that uses every field of a definition.
func fullMachine() *Machine {
	return &Machine{
		Name:  "db 1",
		RunID: "0a1b2c3d",
		Definition: machinedef.Definition{
			CPUs:          4,
			MemoryBytes:   1 << 30,
			Firmware:      api.FirmwareUEFISecure,
			OS:            api.GuestWindows,
			UUID:          "4237c38c-0000-4000-8000-0123456789ab",
			UEFIVariables: "vars",
			Disks: []machinedef.Disk{
				{Volume: "data", Bus: api.BusSCSI, BlockSize: 4096, Boot: 2},
				{Volume: "os", Bus: api.BusSATA, PhysicalBlockSize: 4096, Boot: 1, Serial: "WD-1"},
				{Volume: "log", Bus: api.BusVirtio},
			},
			NICs: []machinedef.NIC{{
				MAC:     "00:50:56:aa:bb:01",
				Model:   api.NICE1000E,
				Network: "VLAN20",
			}, {Model: api.NICVirtio}},
		},
		Disks: map[string]Disk{
			"os":   {File, "/dev/shm/os.img"},
			"data": {Block, "/srv/link to lv"},
			"log":  {File, "/srv/log.img"},
			"vars": {File, "/srv/vars.fd"},
		},
		Networks: []Network{{Bridge: "br20"}, {Bridge: "br0", Unplugged: true}},
	}
}

var testTunnel = Tunnel{Local: netip.MustParseAddrPort("127.0.0.1:4001"), Remote: netip.MustParseAddrPort("127.0.0.2:4002")}

// wantInOrder checks that text has the given parts in that order.
func wantInOrder(t *testing.T, text string, err error, parts ...string) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	rest := text
	for _, part := range parts {
		var found bool
		if _, rest, found = strings.Cut(rest, part); !found {
			t.Fatalf("%s is missing or out of order in\n%s", part, text)
		}
	}
}

func TestDomainXML(t *testing.T) {
	m := fullMachine()
	m.Disks["log"], m.Networks[1] = Disk{NBD, "nbd+unix:///log@c?socket=/run/x.sock"}, Network{Tunnel: testTunnel}

	text, err := m.DomainXML()
	wantInOrder(t, text, err, `type="kvm"`, "<uuid>4237c38c-", "<genid>", `id="0a1b2c3d"`, `<memory unit="MiB">1024<`, "<vcpu>4<",
		`firmware="efi"`, `machine="q35"`, `enabled="yes" name="secure-boot"`, `<nvram>/srv/vars.fd<`, `<smm state="on">`, `offset="localtime"`,
		`<disk type="block"`, `dev="/srv/link to lv"`, `logical_block_size="4096"`, `dev="sda" bus="scsi"`, `<boot order="2">`,
		`<disk type="file"`, `file="/dev/shm/os.img"`, `logical_block_size="512" physical_block_size="4096"`, `dev="sdb" bus="sata"`, "<serial>WD-1<", `<boot order="1">`,
		`protocol="nbd" name="log@c"`, `transport="unix" socket="/run/x.sock"`, `dev="vda" bus="virtio"`, `model="virtio-scsi"`,
		`address="00:50:56:aa:bb:01"`, `bridge="br20"`, `type="e1000e"`, `type="udp"`, `address="127.0.0.2" port="4002"`, `<local address="127.0.0.1" port="4001">`)

	if strings.Contains(text, "VLAN20") {
		t.Errorf("the source's name of a network reaches the hypervisor:\n%s", text)
	}
}

func TestProxmoxCommands(t *testing.T) {
	const want = `vmid=$(pvesh get /cluster/nextid)
qm create "$vmid" --name db-1 --sockets 1 --cores 4 --cpu host --memory 1024 --machine q35 --bios ovmf --ostype win10 --scsihw virtio-scsi-pci --serial0 socket --agent 1 --smbios1 uuid=4237c38c-0000-4000-8000-0123456789ab
qm set "$vmid" --efidisk0 local-lvm:0,efitype=4m,pre-enrolled-keys=1,import-from=/srv/vars.fd
qm set "$vmid" --scsi0 'local-lvm:0,import-from=/srv/link to lv,format=raw'
qm set "$vmid" --sata0 /dev/shm/os.img,format=raw,serial=WD-1
qm set "$vmid" --virtio0 local-lvm:0,import-from=/srv/log.img,format=raw
qm set "$vmid" '--args=-global scsi-hd.logical_block_size=4096 -global scsi-hd.physical_block_size=4096'
qm set "$vmid" --boot 'order=sata0;scsi0'
qm set "$vmid" --net0 e1000e=00:50:56:AA:BB:01,bridge=br20
qm set "$vmid" --net1 virtio,bridge=br0,link_down=1`

	if got, err := fullMachine().ProxmoxCommands("local-lvm"); err != nil || got != want {
		t.Errorf("%v\n%s", err, got)
	}

	for _, d := range []Disk{{NBD, "nbd://p1/os@c"}, {File, "/srv/a,cache=unsafe"}} {
		m := fullMachine()
		m.Disks["os"] = d
		if _, err := m.ProxmoxCommands("local-lvm"); !errors.Is(err, api.ErrUnsupported) {
			t.Errorf("%v: %v", d, err)
		}
	}
}

func TestInvalidMachineIsNotPrinted(t *testing.T) {
	for name, change := range map[string]func(*Machine){
		"option in a serial number": func(m *Machine) { m.Definition.Disks[0].Serial = "a,share-rw=on" },
		"path as a volume":          func(m *Machine) { m.Definition.UEFIVariables = "/etc/hostname" },
		"relative path":             func(m *Machine) { m.Disks["os"] = Disk{File, "os.img"} },
		"other protocol":            func(m *Machine) { m.Disks["os"] = Disk{NBD, "http://p1/os"} },
		"interface without network": func(m *Machine) { m.Networks[0] = Network{} },
		"too few networks":          func(m *Machine) { m.Networks = nil },
	} {
		m := fullMachine()
		change(m)
		for _, generate := range []func() (string, error){m.DomainXML, m.CommandLine, func() (string, error) { return m.ProxmoxCommands("local") }} {
			if text, err := generate(); !errors.Is(err, api.ErrInvalid) {
				t.Errorf("%s: %v\n%s", name, err, text)
			}
		}
	}
}

func TestDestinationDisks(t *testing.T) {
	file := filepath.Join(t.TempDir(), "v.img")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	m := api.Migration{
		Disks: []api.MigrationDisk{{
			Volume: "a",
			Kind:   "raw",
			Place:  "/dev/shm/a.img",
		}, {
			Volume: "a",
			Kind:   "block",
			Place:  "/dev/vg/second",
		}},
		Clone: &api.MigrationClone{Volumes: []api.MigrationCloneVolume{
			{
				Volume: "b",
				Place:  file,
				Attach: api.Attach{NBD: "nbd://p1/b@c"},
			}, {Volume: "c", Place: "/dev/vg/c"}, {Volume: "d", Place: "/dev/shm/d.img"}}},
	}

	want := map[string]Disk{"a": {File, "/dev/shm/a.img"}, "b": {NBD, "nbd://p1/b@c"}}
	if got := DestinationDisks(m); !maps.Equal(got, want) {
		t.Errorf("while the clone fills: %v", got)
	}

	m.Clone.Filled, want["b"], want["c"], want["d"] = true, Disk{File, file}, Disk{Block, "/dev/vg/c"}, Disk{File, "/dev/shm/d.img"}
	if got := DestinationDisks(m); !maps.Equal(got, want) {
		t.Errorf("after the clone has filled: %v", got)
	}
}
