package hostconfig

import (
	"fmt"
	"hash/crc32"
	"net/url"
	"strings"

	"libvirt.org/go/libvirtxml"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/shell"
)

// AttachVolume returns the instructions for attaching a volume under the given export name.
func AttachVolume(export string, v api.Volume, access api.Access) api.AttachSteps {
	a := attachment{export: export, blockSize: v.BlockSize}
	return a.instructions(v.Attach.NBD, v.Attach.ISCSI, access)
}

// AttachEmptyVolume is like AttachVolume, and adds the commands that create a file system.
func AttachEmptyVolume(export string, v api.Volume, access api.Access) api.AttachSteps {
	a := attachment{export: export, isEmpty: true, blockSize: v.BlockSize}
	return a.instructions(v.Attach.NBD, v.Attach.ISCSI, access)
}

// AttachServedVolume is like AttachVolume for a volume that another gateway has served before. The
// Detach commands of its recipes remove the attachment to that gateway, without waiting for it. A
// host must run them first.
func AttachServedVolume(v api.ServedVolume) api.AttachSteps {
	a := attachment{export: v.Name, elsewhere: true, outdated: true, blockSize: v.BlockSize}
	return a.instructions(v.Attach.NBD, v.Attach.ISCSI, v.Access)
}

// AttachPoint returns the instructions for attaching a recovery point of a volume, read-only. The
// export name is VOLUME@POINT, and targetSuffix is the text that the gateway appends to the
// volume's iSCSI target name for that point.
func AttachPoint(export, targetSuffix string, v api.Volume, access api.Access) api.AttachSteps {
	a := attachment{export: export, isPoint: true, readOnly: true, blockSize: v.BlockSize}
	return a.pointInstructions(targetSuffix, v, access)
}

// AttachWritableClone is like AttachPoint for a clone that accepts writes.
func AttachWritableClone(export, targetSuffix string, v api.Volume, access api.Access) api.AttachSteps {
	a := attachment{export: export, isPoint: true, blockSize: v.BlockSize}
	return a.pointInstructions(targetSuffix, v, access)
}

func (a *attachment) pointInstructions(targetSuffix string, v api.Volume, access api.Access) api.AttachSteps {
	target := v.Attach.ISCSI
	if target != "" {
		target, _ = iscsi.CutGeneration(strings.TrimSuffix(target, "/0"))
		target += targetSuffix + "/0"
	}
	return a.instructions(withExport(v.Attach.NBD, a.export), target, access)
}

func (a *attachment) instructions(nbd, iscsi string, access api.Access) api.AttachSteps {
	if len(access.Users) > 0 {
		a.user = access.Users[0].Name
	}
	if access.Mutual != nil {
		a.gateway = access.Mutual.Name
	}

	a.initiators = access.Initiators
	a.overISCSI = iscsi != "" && access.Admits("iscsi")
	in := api.AttachSteps{Volume: a.export, NBD: nbd, ISCSI: iscsi}
	overNBD := nbd != "" && access.Admits("nbd")
	if overNBD {
		in.Steps = append(in.Steps, a.nbdRecipes(nbd)...)
	}
	if a.overISCSI {
		in.Steps = append(in.Steps, a.iscsiRecipes(iscsi, overNBD)...)
	}

	switch {
	case nbd == "" && iscsi == "":
		in.Steps = []api.AttachRecipe{{
			ID:    "none",
			On:    "No host can attach it yet. Restart a node with the setting serve_iscsi or serve_nbd, or a gateway with iscsi or nbd. The data is kept.",
			Lines: []string{},
		}}
	case len(in.Steps) == 0:
		volume, _, _ := strings.Cut(a.export, "@")
		in.Steps = []api.AttachRecipe{{
			ID:    "none",
			On:    "No host can attach it: the gateway serves no protocol that the access rules allow. To see the rules, run:",
			Lines: []string{"weir volume access show " + shell.Word(volume)},
		}}
	}

	return in
}

// ExportOf returns the export in an NBD URI, which may have a generation after the volume's name.
func ExportOf(uri string) string {
	u, err := url.Parse(uri)
	if err != nil {
		return ""
	}
	return strings.TrimPrefix(u.Path, "/")
}

// withExport returns an NBD URI for another export of the same server.
func withExport(uri, export string) string {
	u, err := url.Parse(uri)
	if err != nil || uri == "" {
		return uri
	}
	u.Path = "/" + export
	return u.String()
}

// attachment holds the details that the recipes need besides the address.
type attachment struct {
	export    string // VOLUME or VOLUME@POINT
	isPoint   bool   // the export is a recovery point or a clone
	readOnly  bool   // the export refuses writes
	isEmpty   bool   // the volume is known to hold no data
	elsewhere bool   // Detach is for a gateway whose address is not known
	outdated  bool   // that gateway is lost or outdated
	overISCSI bool   // there are recipes for iSCSI
	blockSize int
	user      string // the initiator's CHAP name; empty if CHAP is off
	gateway   string // the gateway's CHAP name; empty if CHAP is not mutual

	initiators []api.AccessEntry // the iSCSI names that may attach; empty if any may
}

func (a *attachment) disk() machinedef.Disk {
	return machinedef.Disk{Bus: api.BusVirtio, BlockSize: a.blockSize}
}

// pkiDir is where libnbd looks for certificates. The generated options make QEMU use it too.
const pkiDir = "$HOME/.pki/libnbd"

// tlsObject returns the QEMU option that defines the TLS credentials with the given id.
func tlsObject(id string) string {
	return "-object tls-creds-x509,id=" + id + `,endpoint=client,dir="` + pkiDir + `"`
}

// blockNode returns the name of the export's block node in QEMU. The ids of its device, secret and
// TLS credentials begin with that name. Each export has its own name, so that one VM can attach
// several. It is a hash, because QEMU accepts only 31 characters and no @.
func (a *attachment) blockNode() string {
	return fmt.Sprintf("weir-%08x", crc32.ChecksumIEEE([]byte(a.export)))
}

// nbdRecipes returns the recipes for attaching over NBD.
func (a *attachment) nbdRecipes(uri string) []api.AttachRecipe {
	u, err := url.Parse(uri)
	if err != nil {
		return nil
	}

	tls := u.Scheme == "nbds"
	out := []api.AttachRecipe{a.qemu(uri, tls), a.libvirt(uri, tls)}
	frontend := u.Host
	if path := u.Query().Get("socket"); path != "" {
		frontend = "unix:" + path
	}
	if tls {
		return append(out, api.AttachRecipe{ID: "linux-nbd", On: "Linux over NBD: the kernel's client has no TLS, which this server requires; use iSCSI"})
	}
	return append(out, a.linuxOverNBD(frontend, ExportOf(uri)))
}

// qemu returns the QEMU options. With them, requests wait while the gateway restarts.
func (a *attachment) qemu(uri string, tls bool) api.AttachRecipe {
	r := api.AttachRecipe{ID: "qemu", On: "QEMU, as options of its command line", Detach: a.detachFromQEMU()}
	var object, creds string
	if tls {
		r.On += "; the files ca-cert.pem, and client-cert.pem and client-key.pem if the server asks for them, are in ~/.pki/libnbd"
		id := a.blockNode() + "-tls"
		object, creds = tlsObject(id)+" ", ",tls-creds="+id
	}
	r.Lines = []string{object + a.blockdev("driver=nbd,node-name="+a.blockNode()+","+nbdOptions(uri)+creds)}
	return r
}

// blockdev returns QEMU's options for a disk on the block node that the given options define.
func (a *attachment) blockdev(options string) string {
	device := fmt.Sprintf("virtio-blk-pci,id=%s-disk,drive=%[1]s", a.blockNode())
	return "-blockdev " + shell.Word(options+",discard=unmap,auto-read-only=on") + " -device " + device + sectorOptions(a.disk())
}

func (a *attachment) detachFromQEMU() []string {
	if a.outdated {
		return []string{"# Power the VM off, and remove the old options from its command line."}
	}
	return []string{"# Shut the VM down. Or unmount the disk in the guest, and enter in QEMU's monitor:", "device_del " + a.blockNode() + "-disk", "drive_del " + a.blockNode()}
}

// libvirt returns the disk element for a libvirt domain.
func (a *attachment) libvirt(uri string, tls bool) api.AttachRecipe {
	d := newDiskXML(a.disk(), Disk{NBD, uri}, "vdb")
	on := "libvirt, among the devices of a domain (for virsh edit, or as a file for virsh attach-device); it needs libvirt 9.2 or later, because" +
		" an older one does not wait for a restart of the gateway; "
	if a.overISCSI {
		on += "use the steps for iSCSI there"
	} else {
		on += "for that, let the gateway and the access rules admit iSCSI, and print these steps again"
	}

	if tls {
		on += "; the certificates are in /etc/pki/libvirt-nbd, or where nbd_tls_x509_cert_dir of qemu.conf says"
	}

	enableReconnect(d.Source)
	return a.diskRecipe(on, d)
}

func (a *attachment) diskRecipe(on string, d libvirtxml.DomainDisk) api.AttachRecipe {
	d.Driver.Discard = "unmap"
	if a.readOnly {
		d.ReadOnly = &libvirtxml.DomainDiskReadOnly{}
	}

	const detach = "! virsh domblklist DOMAIN | grep -q '^ *vdb ' || virsh detach-disk DOMAIN vdb "
	r := api.AttachRecipe{ID: "libvirt", On: on}
	r.Detach = []string{"# DOMAIN is the VM's name. Unmount the disk in the guest first.", detach + "--persistent"}
	if a.outdated {
		r.Detach = []string{"# DOMAIN is the VM's name, and vdb is its old disk. The first command powers the VM off.",
			"# The second one deletes a saved state, which has the old disk's cache. Do not restore a file from virsh save.",
			`[ "$(virsh domid DOMAIN)" = - ] || virsh destroy DOMAIN`, "virsh managedsave-remove DOMAIN", detach + "--config"}
	}

	if text, err := d.Marshal(); err == nil {
		r.Lines = strings.Split(text, "\n")
	}
	return r
}
