package main

import (
	"encoding/xml"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/shell"
	"github.com/weirstor/weir/appliance"
)

// instructions say how other machines attach a volume.
type instructions struct {
	Volume string   `json:"volume"`
	NBD    string   `json:"nbd,omitempty"`
	ISCSI  string   `json:"iscsi,omitempty"`
	Steps  []recipe `json:"steps"`
}

// recipe is what to do on one kind of machine.
type recipe struct {
	On    string   `json:"on"`
	Lines []string `json:"lines"`
}

func showInstructions(p *printer, in instructions) {
	for i, s := range in.Steps {
		if i > 0 {
			p.line("")
		}
		p.line("%s", s.On)
		for _, l := range s.Lines {
			p.line("    %s", l)
		}
	}
}

// instruct writes the recipes for a volume.
func instruct(c *cobra.Command, d *client.Client, name string) (instructions, error) {
	volume, point, isPoint := strings.Cut(name, "@")
	v, err := d.Volume(c.Context(), volume)
	if err != nil {
		return instructions{}, err
	}
	a, err := d.Access(c.Context(), volume)
	if err != nil {
		return instructions{}, err
	}
	in := instructions{Volume: name, NBD: v.Attach.NBD, ISCSI: v.Attach.ISCSI}
	if isPoint {
		in.NBD = withExport(in.NBD, name)
		in.ISCSI = strings.TrimSuffix(in.ISCSI, "/0") + appliance.PointInTarget(point) + "/0"
	}
	w := way{export: name, isPart: isPoint, blockSize: v.BlockSize}
	if len(a.Users) > 0 {
		w.user = a.Users[0].Name
	}
	if a.Mutual != nil {
		w.gateway = a.Mutual.Name
	}
	if in.NBD != "" {
		in.Steps = append(in.Steps, w.overNBD(in.NBD)...)
	}
	if in.ISCSI != "" {
		in.Steps = append(in.Steps, w.overISCSI(in.ISCSI)...)
	}
	return in, nil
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

// way is what the recipes need to know beside the address.
type way struct {
	export    string // VOLUME or VOLUME@POINT
	isPart    bool   // the latter
	blockSize int
	user      string // CHAP name that is let in; "": nobody is asked
	gateway   string // CHAP name of the gateway; "": it proves nothing
}

// pkiFolder is where libnbd looks for certificates; QEMU is told to.
const pkiFolder = "$HOME/.pki/libnbd"

// What QEMU needs for an NBD server with TLS: once, and among the options of each disk.
const (
	tlsObject = `-object tls-creds-x509,id=weir-tls,endpoint=client,dir="` + pkiFolder + `"`
	tlsOption = ",tls-creds=weir-tls"
)

// overNBD are the recipes for the NBD server.
func (w *way) overNBD(uri string) []recipe {
	u, err := url.Parse(uri)
	if err != nil {
		return nil
	}
	tls := u.Scheme == "nbds"
	out := []recipe{w.qemu(uri, tls), w.libvirt(uri, tls)}
	frontend := u.Host
	if path := u.Query().Get("socket"); path != "" {
		frontend = "unix:" + path
	}
	if tls {
		return append(out, recipe{"Linux over NBD: the kernel's client has no TLS, which this server requires; use iSCSI", nil})
	}
	return append(out, recipe{"Linux over NBD, on this machine, as root; it runs until it is ended, and detaching is: weir volume detach /dev/nbdN",
		[]string{"weir volume attach " + shell.Word(w.export) + " --device auto --stay --nbd " + shell.Word(frontend)}})
}

// qemu gives the options of QEMU. Requests wait for a gateway that is restarted.
func (w *way) qemu(uri string, tls bool) recipe {
	r, object, creds := recipe{On: "QEMU, as options of its command line"}, "", ""
	if tls {
		r.On += "; ca-cert.pem, and client-cert.pem and client-key.pem if the server asks for them, are in ~/.pki/libnbd"
		object, creds = tlsObject+" ", tlsOption
	}
	blocks := ""
	if w.blockSize > 512 {
		blocks = fmt.Sprintf(",logical_block_size=%d,physical_block_size=%d", w.blockSize, w.blockSize)
	}
	r.Lines = []string{object + "-blockdev " + shell.Word("driver=nbd,node-name=weir0,"+nbdOptions(uri)+creds+",discard=unmap,auto-read-only=on") +
		" -device virtio-blk-pci,drive=weir0" + blocks}
	return r
}

// libvirt gives the disk as it stands in a domain.
func (w *way) libvirt(uri string, tls bool) recipe {
	d := diskOf(uri, 1)
	on := "libvirt, among the devices of a domain (virsh edit, or virsh attach-device with a file); where libvirt has no <reconnect> for NBD, as 9.0," +
		" a restart of the gateway is an error of the disk"
	if tls {
		on += "; the certificates are in /etc/pki/libvirt-nbd, or where nbd_tls_x509_cert_dir of qemu.conf says"
	}
	d.Driver.Discard, d.Source.Reconnect = "unmap", &reconnectXML{reconnectSeconds}
	if w.blockSize > 512 {
		d.Blocks = &blocksXML{w.blockSize, w.blockSize}
	}
	if w.isPart {
		d.ReadOnly = &struct{}{}
	}
	b, err := xml.MarshalIndent(struct {
		XMLName xml.Name `xml:"disk"`
		diskXML
	}{diskXML: d}, "", "  ")
	if err != nil {
		return recipe{On: on}
	}
	return recipe{on, strings.Split(string(b), "\n")}
}

// overISCSI are the recipes for the iSCSI target.
func (w *way) overISCSI(uri string) []recipe {
	u, err := url.Parse(uri)
	if err != nil {
		return nil
	}
	iqn, _, _ := strings.Cut(strings.TrimPrefix(u.Path, "/"), "/")
	return []recipe{w.openISCSI(iqn, u), w.windows(iqn, u), w.esxi(iqn, u)}
}

// secrets says where the recipes take CHAP secrets from.
func (w *way) secrets() string {
	switch {
	case w.user == "":
		return ""
	case w.gateway == "":
		return "; the secret is in the file " + w.user + ".secret"
	}
	return "; the secrets are in the files " + w.user + ".secret and " + w.gateway + ".secret"
}

func (w *way) openISCSI(iqn string, u *url.URL) recipe {
	node := "iscsiadm -m node -T " + shell.Word(iqn) + " -p " + shell.Word(u.Host)
	// Without -o new, discovery resets what was set for the gateway's other volumes: their secrets, and the login at boot.
	r := recipe{On: "Linux over iSCSI (open-iscsi), as root" + w.secrets(), Lines: []string{"iscsiadm -m discovery -t sendtargets -p " + shell.Word(u.Host) + " -o new"}}
	if w.isPart { // discovery does not list points
		r.Lines[0] = node + ",1 -o new"
	}
	set := func(key, value string) {
		r.Lines = append(r.Lines, node+" -o update -n node."+key+" -v "+value)
	}
	if w.user != "" {
		set("session.auth.authmethod", "CHAP")
		set("session.auth.username", shell.Word(w.user))
		set("session.auth.password", fileContent(w.user))
	}
	if w.user != "" && w.gateway != "" {
		set("session.auth.username_in", shell.Word(w.gateway))
		set("session.auth.password_in", fileContent(w.gateway))
	}
	r.Lines = append(r.Lines, node+" --login")
	set("startup", "automatic")
	return r
}

// fileContent is a shell's word for a secret.
func fileContent(user string) string { return `"$(cat ` + shell.Word(user+".secret") + `)"` }

func (w *way) windows(iqn string, u *url.URL) recipe {
	r := recipe{On: "Windows over iSCSI (PowerShell; from its documentation, not tried)" + w.secrets(), Lines: []string{
		"Set-Service MSiSCSI -StartupType Automatic; Start-Service MSiSCSI",
		fmt.Sprintf("New-IscsiTargetPortal -TargetPortalAddress %s -TargetPortalPortNumber %s", u.Hostname(), u.Port())}}
	connect := "Connect-IscsiTarget -NodeAddress " + powerShell(iqn) + " -IsPersistent $true"
	if w.user != "" {
		kind := "ONEWAYCHAP"
		if w.gateway != "" {
			kind = "MUTUALCHAP"
			r.Lines = append(r.Lines, "Set-IscsiChapSecret -ChapSecret (Get-Content "+powerShell(w.gateway+".secret")+")")
		}
		connect += " -AuthenticationType " + kind + " -ChapUsername " + powerShell(w.user) + " -ChapSecret (Get-Content " + powerShell(w.user+".secret") + ")"
	}
	r.Lines = append(r.Lines, connect)
	return r
}

func (w *way) esxi(iqn string, u *url.URL) recipe {
	if w.blockSize > 512 {
		return recipe{"ESXi over iSCSI: it has no use for volumes with blocks of 4096 bytes; make one with --block-size 512", nil}
	}
	r := recipe{On: "ESXi over iSCSI (from its documentation, not tried); ADAPTER is what the second line lists" + w.secrets(), Lines: []string{
		"esxcli iscsi software set --enabled=true", "esxcli iscsi adapter list",
		"esxcli iscsi adapter discovery sendtarget add --adapter=ADAPTER --address=" + u.Host, "esxcli iscsi adapter discovery rediscover --adapter=ADAPTER"}}
	chap := func(direction, user string) {
		r.Lines = append(r.Lines, "esxcli iscsi adapter target portal auth chap set --adapter=ADAPTER --address="+u.Host+" --name="+shell.Word(iqn)+
			" --direction="+direction+" --level=required --authname="+shell.Word(user)+" --secret="+fileContent(user))
	}
	if w.user != "" {
		chap("uni", w.user)
	}
	if w.user != "" && w.gateway != "" {
		chap("mutual", w.gateway)
	}
	r.Lines = append(r.Lines, "esxcli storage core adapter rescan --adapter=ADAPTER")
	return r
}

// powerShell is a word of PowerShell.
func powerShell(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
