package machinedef

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/weirstor/weir/admin/api"
)

const testUUID = "4237c38c-0000-4000-8000-0123456789ab"

var samples = map[string]struct {
	want    Definition
	dropped []string
}{
	"db.xml": {Definition{
		CPUs:        4,
		Sockets:     4,
		MemoryBytes: 4 << 30,
		Firmware:    "uefi-secure",
		Chipset:     "q35",
		OS:          "windows",
		UUID:        testUUID,
		Disks: []Disk{{
			Volume:            "db-data",
			Bus:               "scsi",
			BlockSize:         4096,
			PhysicalBlockSize: 4096,
		}, {
			Volume:    "db-os",
			Bus:       "virtio",
			Boot:      1,
			Serial:    "OS-1",
			BlockSize: 512,
		}},
		NICs: []NIC{{MAC: "52:54:00:aa:bb:01", Model: "virtio", Network: "br0.20"}},
	},
		[]string{"line 14: the cdrom", "line 34: the setting <script>",
			"line 36: the TPM", "line 37: a device of the hypervisor", "line 38: the device <filesystem>", "line 40: the settings in <commandline>"}},
	"db.vmx": {Definition{
		CPUs:        4,
		MemoryBytes: 4 << 30,
		Firmware:    "uefi-secure",
		OS:          "windows",
		UUID:        testUUID,
		Disks: []Disk{{
			Volume:    "db-os",
			Bus:       "sata",
			Boot:      1,
			BlockSize: 512,
		}, {
			Volume:    "db-data",
			Bus:       "sata",
			BlockSize: 512,
		}},
		NICs: []NIC{{MAC: "00:50:56:aa:bb:01", Model: "e1000e", Network: `VM "Net"`}},
	},
		[]string{"line 8: the UEFI variables", "line 19: the cdrom", "line 16: the scsi controller", "line 14: the scsi controller", `line 21: the network adapter model "vmxnet3"`,
			"line 27: the device pcipassthru0", "line 26: the TPM"}},
	"db.conf": {Definition{
		CPUs:        4,
		Sockets:     2,
		MemoryBytes: 4 << 30,
		Firmware:    "uefi-secure",
		Chipset:     "q35",
		OS:          "linux",
		UUID:        testUUID,
		Disks: []Disk{{
			Volume:    "db-os",
			Bus:       "scsi",
			Boot:      1,
			Serial:    "OS-1",
			BlockSize: 512,
		}, {
			Volume:    "db-data",
			Bus:       "virtio",
			BlockSize: 512,
		}},
		NICs: []NIC{{
			MAC:     "bc:24:11:aa:bb:01",
			Model:   "virtio",
			Network: "vmbr0.20",
			PCI:     api.PCIPosition{Bus: 6, Slot: 18, Bridge: "pci-bridge"},
		}},
	},
		[]string{"line 8: the cdrom", "line 12: the setting firewall", "line 7: the setting hostpci0"}},
	"db.ovf": {Definition{
		CPUs:        4,
		MemoryBytes: 4 << 30,
		Firmware:    "uefi",
		OS:          "linux",
		Disks: []Disk{{
			Volume:    "db-os",
			Bus:       "sata",
			BlockSize: 512,
		}, {
			Volume:    "db-data",
			Bus:       "sata",
			BlockSize: 512,
		}},
		NICs: []NIC{{MAC: "00:50:56:aa:bb:01", Model: "virtio", Network: "VM Network"}},
	},
		[]string{"line 36: the UEFI variables", `line 29: the device "CD/DVD drive 1"`, "line 30: the network adapter", "line 30: the PCI positions",
			"line 27: the scsi controller", "line 28: the scsi controller"}},
	"db.yaml": {Definition{
		CPUs:        4,
		MemoryBytes: 4 << 30,
		Firmware:    "uefi",
		OS:          "windows",
		Disks:       []Disk{{Volume: "db-os", Bus: "sata"}, {Volume: "db-data", Bus: "scsi"}},
		NICs:        []NIC{{MAC: "00:50:56:aa:bb:01", Model: "e1000e", Network: "VLAN20"}},
	}, nil},
}

func sample(t testing.TB, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// asWindowsSaves returns text in UTF-16 with a byte order mark and CRLF, as a redirection in
// PowerShell writes it.
func asWindowsSaves(text string) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"))) {
		b = append(b, byte(unit), byte(unit>>8))
	}
	return string(b)
}

func TestDeclaredEncoding(t *testing.T) {
	for text, want := range map[string]string{ // "" means that the text is refused
		".encoding = \"windows-1252\"\r\n\x80 \xfc":       "€ ü",
		".encoding = \"Shift_JIS\"\n\x93\xfa":             "日",
		"<?xml version='1.0' encoding='ISO-8859-1'?>\xfc": "ü",
		"<?xml version='1.0' encoding='ISO-8859-1'?>ü":    "ü", // converted without a change of the declaration
		"<?xml version='1.0' encoding='UTF-8'?>\xfc":      "",
		".encoding = \"other\"\n\xfc":                     "",
		"name: \xfc":                                      "",
	} {
		got, err := toUTF8([]byte(text))
		if (err != nil) != (want == "") || !strings.HasSuffix(string(got), want) {
			t.Errorf("%q: %q, %v; want the ending %q", text, got, err, want)
		}
	}
}

func TestParse(t *testing.T) {
	for name, x := range samples {
		for _, text := range []string{sample(t, name), asWindowsSaves(sample(t, name))} {
			im, err := Parse([]byte(text))
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if got, err := im.Bind([]string{"db-data", "db-os", "other"}, nil); err != nil || !reflect.DeepEqual(got, x.want) {
				t.Errorf("%s: %v\n got %+v\nwant %+v", name, err, got, x.want)
			}
			if len(im.Dropped) != len(x.dropped) {
				t.Fatalf("%s: dropped %q", name, im.Dropped)
			}

			for i, want := range x.dropped {
				if !strings.HasPrefix(im.Dropped[i], want) {
					t.Errorf("%s: dropped %q, want %q", name, im.Dropped[i], want)
				}
			}
		}
	}
}

func TestParseNamesLineAndCause(t *testing.T) {
	for _, x := range []struct{ file, old, new, want string }{
		{"db.xml", "4194304", "lots", `line 4: memory: "lots" is not a whole number`},
		{"db.xml", "'KiB'>4194304", "'TiB'>9999999999", "line 4: memory: 9999999999 is too large"},
		{"db.xml", "'KiB'", "'pages'", `line 4: memory: "pages" is not a unit`},
		{"db.xml", "x86_64' m", "aarch64' m", `line 7: the architecture is "aarch64"`},
		{"db.xml", "52:54:00:AA", "53:54:00:AA", "line 30: nics[0].mac: 53:54:00:aa:bb:01 is a multicast address"},
		{"db.xml", "'4096' ph", "'520' ph", "line 18: disks[0].block_size: 520 is neither"},
		{"db.xml", "</os>", "</so>", "line 10: malformed XML"},
		{"db.xml", "<name>db", "<name>&db;", "line 2: malformed XML"},
		{"db.xml", "</domain>", "</domain>\n<domain/>", "line 42: a second XML document"},
		{"db.xml", "<clock", strings.Repeat("<a>", 100), "line 11: the XML elements are nested"},
		{"db.xml", "<clock", strings.Repeat(" ", FileBytesMax), "larger than 1 MiB"},
		{"db.ovf", "2^20", "2^99", `line 22: memory: "byte * 2^99" is not a unit`},
		{"db.ovf", ">4</rasd:V", ">0</rasd:V", "line 19: cpus: 0 is not between"},
		{"db.vmx", `memSize = "4096"`, "", "does not state the size of the memory"},
		{"db.vmx", `"efi"`, "“efi”", "line 8: firmware:"},
		{"db.vmx", `displayName = "db"`, `memsize = "1"`, "line 7: memsize has another value in line 4"},
		{"db.vmx", `scsi0:3.present = "FALSE"`, `scsi0:3.present = "maybe"`, `line 18: scsi0:3.present: "maybe" is neither`},
		{"db.vmx", "|22Net", "|0ANet", "line 21: nics[0].network:"},
		{"db.conf", "cores: 2", "cores: 200", "line 4: cpus: 400 is not between"},
		{"db.conf", "name: db", "name db", `line 11: "name db" does not have the form`},
		{"db.conf", "name: db", "rootfs: local:1", "line 11: this is the configuration of a container"},
		{"db.yaml", "4G", "4096", "line 2: memory: 4096 bytes is not between"},
		{"db.yaml", "bus: scsi", "bus: usb", `line 8: disks[1].bus: "usb" is not one of`},
		{"db.yaml", "bus: scsi", "file: /etc/hostname", `line 8: "file" is not known here`},
		{"db.yaml", "db-data", "db-os", `line 7: disks[1].volume: volume "db-os" is used twice`},
		{"db.yaml", "firmware: uefi\n", "", "firmware is missing"},
	} {
		text := sample(t, x.file)
		if !strings.Contains(text, x.old) {
			t.Fatalf("%s has no %q", x.file, x.old)
		}
		if _, err := Parse([]byte(strings.Replace(text, x.old, x.new, 1))); !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s with %.30q: got %v, want %s", x.file, x.new, err, x.want)
		}
	}
}

func TestBind(t *testing.T) {
	im, err := Parse([]byte(sample(t, "db.xml")))
	if err != nil {
		t.Fatal(err)
	}

	for _, x := range []struct {
		volumes string
		chosen  map[string]string
		want    string
	}{
		{"m-vda m-sda", nil, "m-sda m-vda"},
		{"a db-os", nil, "a db-os"},
		{"a b vars", map[string]string{"vda": "a", "nvram": "vars"}, "b a"},
		{"a", map[string]string{"sda": ""}, "a"},
		{"a b", nil, "does not show which volume holds disk sda"},
		{"db-os", nil, "no volume of the group is left"},
		{"a b", map[string]string{"vdb": "a"}, `no disk "vdb"; its disks are: sda, vda`},
	} {
		d, err := im.Bind(strings.Fields(x.volumes), x.chosen)
		var got []string
		for _, disk := range d.Disks {
			got = append(got, disk.Volume)
		}
		if err == nil && (strings.Join(got, " ") != x.want || d.UEFIVariables != x.chosen["nvram"]) || err != nil && !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s, %v: got %v, %v; want %s", x.volumes, x.chosen, got, err, x.want)
		}
	}
}

// Whatever Parse accepts is valid, and survives its stored form and its YAML.
func TestFilesThatCannotBeReadAreNamed(t *testing.T) {
	const keySafe = ".encoding = \"UTF-8\"\ndisplayName = \"db\"\nencryption.keySafe = \"vmware:key/list/(pair/(x))\"\n"
	for text, want := range map[string]string{
		keySafe + "encryption.data = \"AAAA\"\n": "the VMX of an encrypted VM",
		"[machine]\ncpus = 2\n":                  "none of the known formats",
	} {
		if _, err := Parse([]byte(text)); !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}

	// A TPM makes VMware encrypt only some of the VM's files.
	if _, err := Parse([]byte(sample(t, "db.vmx") + "encryption.keySafe = \"vmware:key/list/(pair/(x))\"\n")); err != nil {
		t.Errorf("a readable VMX with a key safe: %v", err)
	}
}

func FuzzParse(f *testing.F) {
	for name := range samples {
		f.Add([]byte(sample(f, name)))
	}

	f.Fuzz(func(t *testing.T, text []byte) {
		im, err := Parse(text)
		if err != nil {
			if !errors.Is(err, api.ErrInvalid) {
				t.Fatalf("an error of another kind: %v", err)
			}
			return
		}

		d := im.Definition
		for i := range im.Sources {
			d.Disks[i].Volume = fmt.Sprint("volume of disk ", i)
		}

		stored, err := Encode(d)
		if err != nil {
			t.Fatal(err)
		}
		if back, err := Decode(stored); err != nil || !reflect.DeepEqual(back, d) {
			t.Fatalf("%s is read as %+v, %v", stored, back, err)
		}

		printed, err := FormatYAML(d)
		if back, parsed := Parse([]byte(printed)); err != nil || parsed != nil || !reflect.DeepEqual(back.Definition, d) {
			t.Fatalf("%s is read as %+v, %v, %v", printed, back.Definition, err, parsed)
		}
	})
}
