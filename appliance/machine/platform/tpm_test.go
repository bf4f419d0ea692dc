package platform

import (
	"bytes"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/digitalocean/go-libvirt"
)

// The fixture is the start of the volume of a TPM with the state "sealed" (docs/dev/formats/vm.md).
func TestSeed(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	host := Host(t.TempDir())
	tpm := host.TPM(libvirt.UUID{1}, "2.0")
	load := func() ([]byte, error) { return os.ReadFile("testdata/tpm-0.5.0.tar") }

	expect := func(err error, want string) {
		t.Helper()
		if got, _ := tpm.Read(); err != nil || string(got) != want {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
	}

	expect(tpm.Seed("first", load), "sealed")
	volume, _ := tpm.Volume()
	if state, err := tpm.StateIn(volume); len(volume) != TPMVolumeBytes || !bytes.Equal(state, []byte("sealed")) {
		t.Errorf("a volume of %d bytes has %q, %v", len(volume), state, err)
	}
	if _, err := host.TPM(libvirt.UUID{1}, "1.2").StateIn(volume); err == nil {
		t.Error("the state is accepted for another version")
	}
	if info, _ := os.Stat(filepath.Dir(filepath.Dir(string(tpm)))); info.Mode().Perm() != 0o711 {
		t.Errorf("swtpm cannot enter a directory with the mode %v", info.Mode())
	}

	expect(tpm.Write([]byte("changed")), "changed")
	expect(tpm.Seed("first", load), "changed")
	expect(tpm.Seed("second", load), "sealed")
	expect(tpm.Seed("blank", nil), "")

	if kept, _ := filepath.Glob(string(tpm) + ".weir-*"); len(kept) != 2 {
		t.Errorf("the replaced states are %q", kept)
	}
}

func FuzzStateIn(f *testing.F) {
	volume, err := os.ReadFile("testdata/tpm-0.5.0.tar")
	if err != nil {
		f.Fatal(err)
	}

	for _, n := range []int{0, 100, 515, len(volume)} {
		f.Add(volume[:n])
	}

	f.Fuzz(func(t *testing.T, volume []byte) {
		if state, err := System.TPM(libvirt.UUID{}, "2.0").StateIn(volume); err == nil && (len(state) == 0 || len(state) > stateBytesMax) {
			t.Errorf("a state of %d bytes is accepted", len(state))
		}
	})
}
