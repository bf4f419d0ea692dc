package machinedef

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/storeddomain"
)

// The fixture is a VM with 2 MiB firmware and a TPM, as release 0.5.0 stores it.
func TestStoredPlatform(t *testing.T) {
	d, err := Decode([]byte(sample(t, "platform-0.5.0.json")))
	if domain, _ := storeddomain.Unpack(d.Domain); err != nil || domain.Find("name").Content() != "web" {
		t.Fatalf("%+v, %v", d, err)
	}

	volumes := []Volume{{Name: "web-vda", Size: 512}, {Name: "web-removed", Size: 512}, {Name: "web-nvram", Size: 128 << 10}, {Name: "web-uefi", Size: 4096}, {Name: "web-tpm", Size: 4096}}
	all, notes := Fit(d, volumes)
	if len(all.Disks) != 1 || all.Domain != "" || all.UEFIVariables != "web-nvram" || all.UEFICode != (api.MachineUEFICode{
		Volume:   "web-uefi",
		SMM:      true,
		Required: true,
	}) ||
		all.TPM != (api.MachineTPM{
			Model:   "tpm-crb",
			Version: "2.0",
			Volume:  "web-tpm",
		}) || len(notes) != 1 || !strings.Contains(notes[0], "web-removed") {
		t.Errorf("%+v, %q", all, notes)
	}

	if bare, notes := Fit(d, volumes[:3]); len(bare.Disks) != 1 || bare.UEFIVariables != "" || bare.TPM.Model != "" || len(notes) != 3 || Validate(bare) != nil {
		t.Errorf("without the code and the TPM: %+v, %q", bare, notes)
	}
}
