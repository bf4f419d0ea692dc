package hypervisor

import (
	"context"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/platform"
)

// Files returns the place of the hypervisor's TPMs and firmware.
func (h *Hypervisor) Files(ctx context.Context) (host platform.Host, err error) {
	err = h.do(ctx, func(l *libvirt.Libvirt) (err error) {
		host, err = platform.Locate(l)
		return err
	})
	return host, err
}

// TPM returns the TPM of the machine, which must be defined. A UUID from the source site therefore
// cannot select that of another domain.
func (d Domain) TPM(ctx context.Context, version string) (tpm platform.TPM, err error) {
	err = d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		host, err := platform.Locate(l)
		tpm = host.TPM(dom.UUID, version)
		return err
	})
	return tpm, err
}
