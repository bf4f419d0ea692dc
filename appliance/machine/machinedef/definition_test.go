package machinedef

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// A stored definition that a gateway has not validated is refused where it is read.
func TestDecodeValidates(t *testing.T) {
	const head = `{"cpus":1,"memory_bytes":1073741824,"firmware":"bios"`
	for tail, want := range map[string]string{
		`,"firmware":"/usr/share/x.fd"}`:                                "firmware:",
		`,"uuid":"1 -snapshot"}`:                                        "uuid:",
		`,"uefi_variables":"v"}`:                                        "BIOS has no UEFI variables",
		`,"disks":[{"volume":"v","bus":"virtio","serial":"a,b=c"}]}`:    "disks[0].serial:",
		`,"disks":[{"volume":"v","bus":"virtio","boot":65}]}`:           "disks[0].boot:",
		`,"disks":[{"bus":"virtio"}]}`:                                  "disks[0].volume:",
		`,"chipset":"q35","disks":[{"volume":"v","bus":"ide"}]}`:        "no IDE controller",
		`,"nics":[{"model":"virtio,romfile=x"}]}`:                       "nics[0].model:",
		`,"nics":[{"model":"virtio","mac":"52:54:00:00:00:01:02:03"}]}`: "nics[0].mac:",
		`,"nics":[{"model":"virtio","network":"a\u001b[2J"}]}`:          "cannot be printed",
		strings.Repeat(" ", EncodedBytesMax) + "}":                      "the limit is",
	} {
		if _, err := Decode([]byte(head + tail)); !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: got %v, want %s", tail, err, want)
		}
	}

	if _, err := Decode([]byte(head + `,"field_of_a_later_version":1}`)); err != nil {
		t.Error(err)
	}
}

func TestLargestDefinitionFits(t *testing.T) {
	d, long := samples["db.xml"].want, strings.Repeat(`"`, labelBytesMax-2)
	d.Disks, d.NICs, d.UEFIVariables = nil, nil, long

	for i := range DisksMax {
		d.Disks = append(d.Disks, Disk{
			Volume:            fmt.Sprint(long, i),
			Bus:               "virtio",
			Boot:              i + 1,
			Serial:            strings.Repeat("s", 36),
			BlockSize:         4096,
			PhysicalBlockSize: 4096,
		})
	}

	for i := range NICsMax {
		d.NICs = append(d.NICs, NIC{MAC: fmt.Sprintf("52:54:00:00:00:%02x", i), Model: "vmxnet3", Network: long})
	}

	if b, err := Encode(d); err != nil || len(b) > EncodedBytesMax {
		t.Errorf("%d bytes, %v", len(b), err)
	}
}

func TestFit(t *testing.T) {
	d := Default(api.FirmwareUEFI)
	d.UEFIVariables, d.Disks = "vars", []Disk{{Volume: "os", Bus: "sata"}, {Volume: "deleted", Bus: "sata"}, {Volume: "data", Bus: "sata"}}
	volumes := []Volume{{"new", 1 << 20, 512}, {"data", 1 << 20, 4096}, {"vars", VariablesBytes, 512}, {"os", 1 << 20, 512}}

	want := []Disk{{
		Volume:    "os",
		Bus:       "sata",
		BlockSize: 512,
	}, {
		Volume:    "data",
		Bus:       "scsi",
		BlockSize: 4096,
	}, {
		Volume:    "new",
		Bus:       "sata",
		BlockSize: 512,
	}}

	if got, notes := Fit(d, volumes); !reflect.DeepEqual(got.Disks, want) || got.UEFIVariables != "vars" || len(notes) != 3 {
		t.Errorf("%+v\n%q", got, notes)
	}

	volumes[2].Size = 128 << 10
	if got, notes := Fit(d, volumes); !reflect.DeepEqual(got.Disks, want) || got.UEFIVariables != "" || len(notes) != 4 {
		t.Errorf("with the variables of another firmware: %+v\n%q", got, notes)
	}
}

func TestDetect(t *testing.T) {
	efi, linux, reserved := efiSystemTypes[0], linuxTypes[0], windowsTypes[0]
	data := Partitioned{
		Volume:   Volume{Name: "data"},
		Types:    []string{"0x07"},
		BootCode: true,
	} // Windows writes boot code to every disk

	for name, x := range map[string]struct {
		first, second Partitioned
		want          string // firmware, operating system, and the second disk's boot position and bus
	}{
		"empty": {Partitioned{}, Partitioned{}, "bios  0 virtio"},
		"MBR":   {Partitioned{}, Partitioned{Types: []string{"0x83"}, BootCode: true}, "bios  1 virtio"},
		"GPT for BIOS": {Partitioned{}, Partitioned{
			GPT:      true,
			Types:    []string{biosBootType, linux},
			BootCode: true,
		}, "bios  1 virtio"},
		"UEFI":        {Partitioned{}, Partitioned{GPT: true, Types: []string{efi, linux}}, "uefi  1 virtio"},
		"unused BIOS": {Partitioned{}, Partitioned{GPT: true, Types: []string{biosBootType, efi, linux}}, "uefi  1 virtio"},
		"cloud image": {Partitioned{}, Partitioned{
			GPT:      true,
			Types:    []string{biosBootType, efi, linux},
			BootCode: true,
		}, "bios  1 virtio"},
		"Windows": {data, Partitioned{
			GPT:      true,
			Types:    []string{efi, reserved},
			BootCode: true,
		}, "uefi windows 1 sata"},
	} {
		x.first.Name, x.second.Name = "a", "b"
		d, note := Detect([]Partitioned{x.first, x.second})
		if got := fmt.Sprintf("%s %s %d %s", d.Firmware, d.OS, d.Disks[1].Boot, d.Disks[1].Bus); got != x.want || Validate(d) != nil {
			t.Errorf("%s: got %q, want %q (%s)", name, got, x.want, note)
		}
	}
}

// The fixture is a definition as release 0.3.0 stores it (docs/dev/formats/recovery.md).
func TestStoredForm(t *testing.T) {
	stored := strings.TrimSpace(sample(t, "stored-0.3.0.json"))
	want := samples["db.xml"].want
	want.UEFIVariables, want.Sockets = "db-nvram", 0
	if got, err := Decode([]byte(stored)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v\nwant %+v", got, err, want)
	}
	if got, err := Encode(want); err != nil || string(got) != stored { // another encoding would count as a new definition
		t.Errorf("got %s, %v", got, err)
	}
}

// Whatever Decode accepts stays valid when it is fitted to other volumes.
func FuzzDecode(f *testing.F) {
	for _, x := range samples {
		b, err := Encode(x.want)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}

	f.Fuzz(func(t *testing.T, b []byte) {
		d, err := Decode(b)
		if err != nil {
			return
		}
		if fitted, _ := Fit(d, []Volume{{"db-os", 1 << 20, 4096}, {"new", VariablesBytes, 512}}); Validate(fitted) != nil {
			t.Fatalf("%+v: %v", fitted, Validate(fitted))
		}
	})
}
