package vm

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/machine/storeddomain"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/testenv"
)

// The fixture is the gateway's copy of a domain, as release 0.5.0 stores it.
func TestStoredKnownDomain(t *testing.T) {
	if domain, err := storeddomain.Unpack(KnownDomain("testdata")); err != nil || domain.Find("name").Content() != "web" {
		t.Errorf("%v, %v", domain, err)
	}
}

//weir:extra
func TestRoundsCopyTheTPM(t *testing.T) {
	testenv.Need(t, "swtpm", "swtpm_setup")
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), UEFI: true, Formats: []string{"raw"}})
	edit := func(old, new string) {
		r.Libvirt.Define(t, strings.Replace(r.Libvirt.Virsh(t, "dumpxml", "--inactive", "web"), old, new, 1))
	}

	// round returns the names of the copied disks, and all warnings.
	round := func() (names, warnings string) {
		r.must(r.try())
		for _, d := range r.machine.Disks {
			names += " " + d.Name
		}
		return names, strings.Join(append(r.machine.Warnings, r.result.Definition.Warnings...), "\n")
	}

	r.Stop()
	const backend = "<backend type='emulator' version='2.0'/>"
	edit("</devices>", "<tpm model='tpm-tis'>"+backend+"</tpm></devices>")

	if names, warnings := round(); names != " hda nvram uefi" || strings.Contains(warnings, "TPM") {
		t.Fatalf("with a TPM that was never used: %s; %s", names, warnings)
	}

	r.Start()
	round()

	tpm := r.source.described.parts.state
	for _, state := range []string{"", "changed", ""} {
		if state != "" {
			r.must(tpm.Write([]byte(state)))
		}

		_, err := r.source.Describe(t.Context())
		r.must(err)
		next := r.begin()
		next.MaySkip = true

		result, err := r.source.Copy(t.Context(), next)
		if r.must(err); !result.Skipped {
			r.since = next.ID
		}

		want, err := os.ReadFile(string(tpm))
		if got, _ := tpm.StateIn(r.copies["tpm"]); err != nil || !bytes.Equal(got, want) || result.Skipped != (state == "") {
			t.Fatalf("state %q: skipped is %t, and the copy has %d of %d bytes; %v", state, result.Skipped, len(got), len(want), err)
		}
	}

	r.Stop()
	r.source.config.Exclude = []string{"tpm"}
	if names, warnings := round(); names != " hda nvram uefi" || !strings.Contains(warnings, "lacks the TPM") || len(r.machine.Warnings) > 0 {
		t.Errorf("with an excluded TPM: %s; %s", names, warnings)
	}

	r.source.config.Exclude = nil
	edit(backend, "<backend type='emulator' version='2.0'><encryption secret='6dd3e4a5-1d76-44ce-961f-f119f5aad935'/></backend>")
	if names, warnings := round(); names != " hda nvram uefi" || !strings.Contains(warnings, "lacks the TPM") || !strings.Contains(warnings, "encrypts") {
		t.Errorf("with an encrypted TPM: %s; %s", names, warnings)
	}
}
