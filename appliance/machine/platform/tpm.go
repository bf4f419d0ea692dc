package platform

import (
	"archive/tar"
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/intercept/durable"
)

const (
	// TPMVolumeBytes is the size of the volume of a TPM. A full TPM of libtpms has about 180 KiB of
	// state.
	TPMVolumeBytes = 512 << 10
	stateBytesMax  = TPMVolumeBytes - 3*512 // the header and the end of the archive
)

// DescribeTPM reads an element <tpm>. The error says why its state cannot be read or written.
func DescribeTPM(x *virt.Node) (api.MachineTPM, error) {
	backend := x.Find("backend")
	switch {
	case backend.Attr("type") != "emulator":
		return api.MachineTPM{}, errors.New("libvirt does not emulate it")
	case backend.Find("encryption") != nil:
		return api.MachineTPM{}, errors.New("libvirt encrypts its state")
	case backend.Find("source") != nil:
		return api.MachineTPM{}, errors.New("its state is not in libvirt's own directory")
	}
	return api.MachineTPM{Model: cmp.Or(x.Attr("model"), "tpm-tis"), Version: cmp.Or(backend.Attr("version"), "1.2")}, nil
}

// EmulatesTPM reports whether the host has swtpm. libvirt before 8.0 does not say, and is assumed
// to have it.
func EmulatesTPM(l *libvirt.Libvirt) bool {
	x := capabilities(l).Find("devices", "tpm")
	return x == nil || slices.ContainsFunc(x.All("enum", "value"), func(v *virt.Node) bool { return v.Content() == "emulator" })
}

// TPM is the path of the file with the permanent state of a TPM. swtpm replaces it by renaming, so
// a read is never torn. libvirt corrects its owner and label when the domain starts.
type TPM string

// TPM returns the TPM of a domain.
func (h Host) TPM(id libvirt.UUID, version string) TPM {
	file := "tpm2/tpm2-00.permall"
	if version == "1.2" {
		file = "tpm1.2/tpm-00.permall"
	}
	return TPM(filepath.Join(h.TPMDir(), virt.FormatUUID(id), file))
}

// member returns the name of the state in the archive.
func (t TPM) member() string {
	return filepath.Join(filepath.Base(filepath.Dir(string(t))), filepath.Base(string(t)))
}

// Read returns the state, or os.ErrNotExist for a TPM that has never been used.
func (t TPM) Read() ([]byte, error) { return readFile(string(t), stateBytesMax) }

// Volume returns the state as the content of a volume. That is a tar archive, so that an
// administrator can unpack it without Weir.
func (t TPM) Volume() ([]byte, error) {
	state, err := t.Read()
	if err != nil {
		return nil, err
	}

	var b bytes.Buffer
	w := tar.NewWriter(&b)
	if err = w.WriteHeader(&tar.Header{
		Name:   t.member(),
		Mode:   0o600,
		Size:   int64(len(state)),
		Format: tar.FormatUSTAR,
	}); err == nil {
		_, err = w.Write(state)
	}

	return append(b.Bytes(), make([]byte, TPMVolumeBytes-b.Len())...), err // the zeroes end the archive
}

// StateIn returns the state in the content of a volume.
func (t TPM) StateIn(volume []byte) ([]byte, error) {
	r := tar.NewReader(bytes.NewReader(volume))
	if header, err := r.Next(); err != nil || header.Name != t.member() || header.Typeflag != tar.TypeReg || header.Size == 0 || header.Size > stateBytesMax {
		return nil, errors.New("the volume does not hold the state of such a TPM")
	}
	return io.ReadAll(r)
}

// SetAside copies the state, if there is one, to a file beside it. It may hold the only key to some
// data.
func (t TPM) SetAside() error {
	state, err := t.Read()
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return writeFile(fmt.Sprintf("%s.weir-%.8x", t, sha256.Sum256(state)), durable.OwnerOnly, state)
}

// Write replaces the state. The domain must be off.
func (t TPM) Write(state []byte) error { return writeFile(string(t), durable.OwnerOnly, state) }

// Seed gives the TPM the state in a volume, or a blank one if load is nil. It does so only once for
// each origin, so a machine that has run since keeps its changes. The domain must be off.
func (t TPM) Seed(origin string, load func() ([]byte, error)) error {
	mark := filepath.Join(filepath.Dir(filepath.Dir(string(t))), "weir-origin")
	seeded, err := readFile(mark, stateBytesMax)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if _, missing := os.Stat(string(t)); missing == nil && err == nil && string(seeded) == origin {
		return nil
	}
	if err := t.replace(load); err != nil {
		return err
	}
	return writeFile(mark, durable.OwnerOnly, []byte(origin))
}

func (t TPM) replace(load func() ([]byte, error)) error {
	if err := t.SetAside(); err != nil {
		return err
	}

	if load == nil {
		if err := os.Remove(string(t)); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	}

	volume, err := load()
	if err != nil {
		return err
	}

	state, err := t.StateIn(volume)
	if err != nil {
		return err
	}
	return t.Write(state)
}
