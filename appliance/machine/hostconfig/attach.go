package hostconfig

import (
	"fmt"
	"net/url"
	"strings"

	"libvirt.org/go/libvirtxml"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/target/shell"
)

// Instructions describe how hosts attach a volume.
type Instructions struct {
	Volume string   `json:"volume"`
	NBD    string   `json:"nbd,omitempty"`
	ISCSI  string   `json:"iscsi,omitempty"`
	Steps  []Recipe `json:"steps"`
}

// Recipe is the steps for one kind of host.
type Recipe struct {
	On    string   `json:"on"`
	Lines []string `json:"lines"`
}

// AttachVolume returns the instructions for attaching a volume under the given export name.
func AttachVolume(export string, v api.Volume, access api.Access) Instructions {
	a := attachment{export: export, blockSize: v.BlockSize}
	return a.instructions(v.Attach.NBD, v.Attach.ISCSI, access)
}

// AttachPoint returns the instructions for attaching a recovery point of a volume, read-only. The export name is VOLUME@POINT, and
// targetSuffix is the text that the gateway appends to the volume's iSCSI target name for that point.
func AttachPoint(export, targetSuffix string, v api.Volume, access api.Access) Instructions {
	a := attachment{export: export, isPoint: true, blockSize: v.BlockSize}
	return a.instructions(withExport(v.Attach.NBD, export), strings.TrimSuffix(v.Attach.ISCSI, "/0")+targetSuffix+"/0", access)
}

func (a *attachment) instructions(nbd, iscsi string, access api.Access) Instructions {
	if len(access.Users) > 0 {
		a.user = access.Users[0].Name
	}
	if access.Mutual != nil {
		a.gateway = access.Mutual.Name
	}
	in := Instructions{Volume: a.export, NBD: nbd, ISCSI: iscsi}
	if nbd != "" {
		in.Steps = append(in.Steps, a.nbdRecipes(nbd)...)
	}
	if iscsi != "" {
		in.Steps = append(in.Steps, a.iscsiRecipes(iscsi)...)
	}
	return in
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
	isPoint   bool   // the export is a recovery point
	blockSize int
	user      string // the initiator's CHAP name; empty if CHAP is off
	gateway   string // the gateway's CHAP name; empty if CHAP is not mutual
}

func (a *attachment) disk() machinedef.Disk {
	return machinedef.Disk{Bus: api.BusVirtio, BlockSize: a.blockSize}
}

// pkiDir is where libnbd looks for certificates. The generated options make QEMU use it too.
const pkiDir = "$HOME/.pki/libnbd"

// The QEMU options for an NBD server with TLS: tlsObject is given once, and tlsOption for each disk.
const (
	tlsObject = `-object tls-creds-x509,id=weir-tls,endpoint=client,dir="` + pkiDir + `"`
	tlsOption = ",tls-creds=weir-tls"
)

// nbdRecipes returns the recipes for attaching over NBD.
func (a *attachment) nbdRecipes(uri string) []Recipe {
	u, err := url.Parse(uri)
	if err != nil {
		return nil
	}
	tls := u.Scheme == "nbds"
	out := []Recipe{a.qemu(uri, tls), a.libvirt(uri, tls)}
	frontend := u.Host
	if path := u.Query().Get("socket"); path != "" {
		frontend = "unix:" + path
	}
	if tls {
		return append(out, Recipe{"Linux over NBD: the kernel's client has no TLS, which this server requires; use iSCSI", nil})
	}
	return append(out, Recipe{"Linux over NBD, on this computer, as root; it runs until it is stopped; to detach: weir volume detach /dev/nbdN",
		[]string{"weir volume attach " + shell.Word(a.export) + " --device auto --stay --nbd " + shell.Word(frontend)}})
}

// qemu returns the QEMU options. With them, requests wait while the gateway restarts.
func (a *attachment) qemu(uri string, tls bool) Recipe {
	r, object, creds := Recipe{On: "QEMU, as options of its command line"}, "", ""
	if tls {
		r.On += "; ca-cert.pem, and client-cert.pem and client-key.pem if the server asks for them, are in ~/.pki/libnbd"
		object, creds = tlsObject+" ", tlsOption
	}
	r.Lines = []string{object + "-blockdev " + shell.Word("driver=nbd,node-name=weir0,"+nbdOptions(uri)+creds+",discard=unmap,auto-read-only=on") +
		" -device virtio-blk-pci,drive=weir0" + sectorOptions(a.disk())}
	return r
}

// libvirt returns the disk element for a libvirt domain.
func (a *attachment) libvirt(uri string, tls bool) Recipe {
	d := newDiskXML(a.disk(), Disk{NBD, uri}, "vdb")
	on := "libvirt, among the devices of a domain (virsh edit, or virsh attach-device with a file); remove <reconnect> if libvirt rejects it," +
		" as 9.0 does; a restart of the gateway then causes disk errors in the guest"
	if tls {
		on += "; the certificates are in /etc/pki/libvirt-nbd, or where nbd_tls_x509_cert_dir of qemu.conf says"
	}
	d.Driver.Discard = "unmap"
	enableReconnect(d.Source)
	if a.isPoint {
		d.ReadOnly = &libvirtxml.DomainDiskReadOnly{}
	}
	text, err := d.Marshal()
	if err != nil {
		return Recipe{On: on}
	}
	return Recipe{on, strings.Split(text, "\n")}
}

// iscsiRecipes returns the recipes for attaching over iSCSI.
func (a *attachment) iscsiRecipes(uri string) []Recipe {
	u, err := url.Parse(uri)
	if err != nil {
		return nil
	}
	iqn, _, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	return []Recipe{a.openISCSI(iqn, u), a.windows(iqn, u), a.esxi(iqn, u)}
}

// secretsNote names the files from which the recipes read the CHAP secrets.
func (a *attachment) secretsNote() string {
	switch {
	case a.user == "":
		return ""
	case a.gateway == "":
		return "; the secret is in the file " + a.user + ".secret"
	}
	return "; the secrets are in the files " + a.user + ".secret and " + a.gateway + ".secret"
}

func (a *attachment) openISCSI(iqn string, u *url.URL) Recipe {
	node := "iscsiadm -m node -T " + shell.Word(iqn) + " -p " + shell.Word(u.Host)
	// Without -o new, discovery resets what was set for the gateway's other volumes: their secrets, and the login at boot.
	r := Recipe{On: "Linux over iSCSI (open-iscsi), as root" + a.secretsNote(), Lines: []string{"iscsiadm -m discovery -t sendtargets -p " + shell.Word(u.Host) + " -o new"}}
	if a.isPoint { // discovery does not list points
		r.Lines[0] = node + ",1 -o new"
	}
	set := func(key, value string) {
		r.Lines = append(r.Lines, node+" -o update -n node."+key+" -v "+value)
	}
	if a.user != "" {
		set("session.auth.authmethod", "CHAP")
		set("session.auth.username", shell.Word(a.user))
		set("session.auth.password", secretFromFile(a.user))
	}
	if a.user != "" && a.gateway != "" {
		set("session.auth.username_in", shell.Word(a.gateway))
		set("session.auth.password_in", secretFromFile(a.gateway))
	}
	r.Lines = append(r.Lines, node+" --login")
	set("startup", "automatic")
	return r
}

// secretFromFile returns a shell word that expands to the user's secret.
func secretFromFile(user string) string {
	if strings.HasPrefix(user, "-") { // cat would take it for an option
		user = "./" + user
	}
	return `"$(cat ` + shell.Word(user+".secret") + `)"`
}

func (a *attachment) windows(iqn string, u *url.URL) Recipe {
	r := Recipe{On: "Windows over iSCSI (PowerShell; from its documentation, not tried)" + a.secretsNote(), Lines: []string{
		"Set-Service MSiSCSI -StartupType Automatic; Start-Service MSiSCSI",
		fmt.Sprintf("New-IscsiTargetPortal -TargetPortalAddress %s -TargetPortalPortNumber %s", shell.PowerShell(u.Hostname()), u.Port())}}
	connect := "Connect-IscsiTarget -NodeAddress " + shell.PowerShell(iqn) + " -IsPersistent $true"
	if a.user != "" {
		kind := "ONEWAYCHAP"
		if a.gateway != "" {
			kind = "MUTUALCHAP"
			r.Lines = append(r.Lines, "Set-IscsiChapSecret -ChapSecret "+secretInPowerShell(a.gateway))
		}
		connect += " -AuthenticationType " + kind + " -ChapUsername " + shell.PowerShell(a.user) + " -ChapSecret " + secretInPowerShell(a.user)
	}
	r.Lines = append(r.Lines, connect)
	return r
}

func (a *attachment) esxi(iqn string, u *url.URL) Recipe {
	if a.blockSize > 512 {
		return Recipe{"ESXi over iSCSI: ESXi does not support blocks of 4096 bytes; create a volume with --block-size 512", nil}
	}
	r := Recipe{On: "ESXi over iSCSI (from its documentation, not tried); ADAPTER is what the second line lists" + a.secretsNote(), Lines: []string{
		"esxcli iscsi software set --enabled=true", "esxcli iscsi adapter list",
		"esxcli iscsi adapter discovery sendtarget add --adapter=ADAPTER --address=" + shell.Word(u.Host), "esxcli iscsi adapter discovery rediscover --adapter=ADAPTER"}}
	chap := func(direction, user string) {
		r.Lines = append(r.Lines, "esxcli iscsi adapter target portal auth chap set --adapter=ADAPTER --address="+shell.Word(u.Host)+" --name="+shell.Word(iqn)+
			" --direction="+direction+" --level=required --authname="+shell.Word(user)+" --secret="+secretFromFile(user))
	}
	if a.user != "" {
		chap("uni", a.user)
	}
	if a.user != "" && a.gateway != "" {
		chap("mutual", a.gateway)
	}
	r.Lines = append(r.Lines, "esxcli storage core adapter rescan --adapter=ADAPTER")
	return r
}

// secretInPowerShell returns an expression for the user's secret. Without -LiteralPath, brackets in the name would be wildcards.
func secretInPowerShell(user string) string {
	return "(Get-Content -LiteralPath " + shell.PowerShell(user+".secret") + ")"
}
