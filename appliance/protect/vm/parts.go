package vm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/platform"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/target"
)

// partFiles locates the parts of a VM that are copied like disks, but are read from files of the
// host.
type partFiles struct {
	loader platform.Loader
	tpm    api.MachineTPM
	state  platform.TPM
	noTPM  error // why the VM's TPM cannot be copied
}

func (v *libvirtVM) locateParts(l *libvirt.Libvirt, domain *virt.Node) (f partFiles, _ error) {
	if !slices.Contains(v.config.Exclude, platform.CodeName) {
		f.loader = platform.LoaderOf(domain)
	}

	x := domain.Find("devices", "tpm")
	if x == nil || slices.Contains(v.config.Exclude, platform.TPMName) {
		return f, nil
	}
	if f.tpm, f.noTPM = platform.DescribeTPM(x); f.noTPM != nil {
		return f, nil
	}

	host, err := platform.Locate(l)
	f.state = host.TPM(v.domain.UUID, f.tpm.Version)
	return f, err
}

// parts is the firmware and the TPM of the round that is in progress.
type parts struct {
	partFiles
	code      []byte // nil if it is not copied
	tpmVolume []byte // nil if it is not copied, or the TPM has never been used
}

// readParts returns the parts of a VM. One that cannot be read only causes a warning, because the
// disks matter more.
func (s *Source) readParts(ctx context.Context, inv inventory) (p parts, warnings []string) {
	warn := func(what, name string, why error) {
		warnings = append(warnings, fmt.Sprintf("%s is not protected (%v); to accept that, protect the VM with --exclude %s", what, why, name))
	}

	p.partFiles = inv.parts
	if p.loader.Path == "" && p.state == "" && p.noTPM == nil {
		return parts{}, nil
	}

	if p.loader.Path != "" && inv.NVRAM != nil {
		code, err := p.loader.Read(ctx)
		if err == nil && (len(code) == 0 || len(code)%4096 != 0) {
			err = fmt.Errorf("%s does not consist of whole flash sectors", p.loader.Path)
		}
		if err != nil {
			warn("the firmware", platform.CodeName, err)
		} else {
			p.code = code
		}
	}

	if p.state != "" {
		p.tpmVolume, p.noTPM = p.state.Volume()
	}

	if unused := errors.Is(p.noTPM, os.ErrNotExist) && !inv.Running; p.noTPM != nil && !unused {
		p.tpm = api.MachineTPM{}
		warn("the TPM", platform.TPMName, p.noTPM)
	}

	return p, warnings
}

// content returns the content of the part with a name, or nil.
func (p parts) content(name string) []byte {
	return map[string][]byte{platform.CodeName: p.code, platform.TPMName: p.tpmVolume}[name]
}

// disks returns the parts that are copied. In a round, they follow inventory.sourceDisks.
func (p parts) disks() (list []api.SourceDisk) {
	for _, name := range []string{platform.CodeName, platform.TPMName} {
		if content := p.content(name); content != nil {
			list = append(list, api.SourceDisk{Name: name, Size: int64(len(content)), BlockSize: 512})
		}
	}
	return list
}

// rereadTPM reports whether the TPM has changed since it was last read.
func (p *parts) rereadTPM() (changed bool, _ error) {
	if p.tpmVolume == nil {
		return false, nil
	}
	now, err := p.state.Volume()
	if err != nil {
		return false, fmt.Errorf("reading the state of the TPM: %w", err)
	}
	changed, p.tpmVolume = !bytes.Equal(now, p.tpmVolume), now
	return changed, nil
}

// unchanged reports whether the copies of the parts are current.
func (p parts) unchanged(ctx context.Context, r *protect.Round) bool {
	for _, d := range r.Disks {
		if content := p.content(d.Name); content != nil {
			if equal, err := d.Matches(ctx, bytes.NewReader(content), target.Range{Len: d.Size}); err != nil || !equal {
				return false
			}
		}
	}
	return true
}

func (p parts) send(ctx context.Context, r *protect.Round) error {
	for _, d := range r.Disks {
		if content := p.content(d.Name); content != nil {
			if err := sendSmall(ctx, d, bytes.NewReader(content)); err != nil {
				return err
			}
		}
	}
	return nil
}
