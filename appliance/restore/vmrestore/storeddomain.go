package vmrestore

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/storeddomain"
	"github.com/weirstor/weir/appliance/machine/virt"
)

// storedDomain returns the complete domain with which a missing VM is defined again, or nil if
// there is none. A copy never gets it, because it would share the original's resources.
func (j *job) storedDomain(l *libvirt.Libvirt) *virt.Node {
	if j.target.CopyOf != "" {
		return nil
	}

	known, _ := storeddomain.Unpack(j.point.Known) // without it, no resource is known
	for _, stored := range []string{j.point.Domain, j.point.Known} {
		if stored == "" {
			continue
		}

		root, err := storeddomain.Unpack(stored)
		if err != nil {
			j.note("%v, so it is not used", err)
		} else if storeddomain.OfStandby(root) == storeddomain.OfStandby(known) {
			j.listResources(root, known)
			j.fitToHost(l, root)
			if storeddomain.NewPasswords(root) {
				j.note("passwords are not stored, so the VM's display gets a random one, which virsh edit shows")
			}
			return root
		}
	}

	return nil
}

// listResources shows what a domain uses of the host, unless the gateway's own copy has it too, and
// asks for a confirmation of that.
func (j *job) listResources(root, known *virt.Node) {
	trusted := storeddomain.Resources(known)
	for _, resource := range storeddomain.Resources(root) {
		if !slices.Contains(trusted, resource) {
			j.note("check this part of the VM's definition, which comes from the cluster: %s", resource)
			j.Confirmation = fmt.Sprintf("%x", sha256.Sum256([]byte(j.Confirmation+resource)))
		}
	}
}

func (j *job) checkConfirmed() error {
	if j.Confirmation == "" || j.Confirmation == j.target.Confirmed {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: the cluster's definition of VM %s names resources of this host that were not confirmed", api.ErrConflict, j.Domain),
		"repeat the command, and check the resources that it lists")
}

// fitToHost replaces what another or a reinstalled host may lack, and what would keep the domain
// from being defined or started.
func (j *job) fitToHost(l *libvirt.Libvirt, root *virt.Node) {
	devices, board := root.Find("devices"), root.Find("os", "type")
	if x := devices.Find("emulator"); isMissing(x.Content()) {
		devices.Remove(x)
		j.note("this host has no %q, so the VM gets its default emulator", x.Content())
	}

	// libvirt would run an emulator to examine it, so that of an unconfirmed domain must not be
	// passed.
	if was := board.Attr("machine"); was != "" {
		if _, err := l.ConnectGetDomainCapabilities(nil, libvirt.OptString{"x86_64"}, libvirt.OptString{was}, nil, 0); virt.HasCode(err, libvirt.ErrInvalidArg) {
			if board.Set("machine", "pc"); strings.Contains(was, "q35") {
				board.Set("machine", "q35")
			}
			j.note("this host has no machine type %q, so the VM gets %s", was, board.Attr("machine"))
		}
	}

	for _, x := range devices.All("disk") {
		name, path := x.Find("target").Attr("dev"), x.Find("source").Attr("file")
		switch {
		case !isMissing(path):
		case isRemovable(x):
			x.Remove(x.Find("source"))
			j.note("drive %q is empty, because this host has no %q", name, path)
		case slices.Contains(j.target.Exclude, name):
			devices.Remove(x)
			j.note("disk %q is left out, because it is not protected, and this host has no %q", name, path)
		}
	}
}
