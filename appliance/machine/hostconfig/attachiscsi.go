package hostconfig

import (
	"fmt"
	"net/url"
	"strings"

	"libvirt.org/go/libvirtxml"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/recipe"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/shell"
)

// iscsiRecipes returns the recipes for attaching over iSCSI. Each names its target, because a host
// that discovers the gateway's targets may log in to all of them, and because discovery does not
// list points. overNBD means that QEMU and libvirt have recipes for NBD.
func (a *attachment) iscsiRecipes(uri string, overNBD bool) []api.AttachRecipe {
	u, err := url.Parse(uri)
	if err != nil {
		return nil
	}

	iqn := targetOf(u)
	recipes := []api.AttachRecipe{a.openISCSI(iqn, u), a.windows(iqn, u), a.esxi(iqn, u), a.multipath(iqn, u)}
	if !overNBD {
		recipes = append(recipes, a.qemuOverISCSI(iqn, u))
	}
	if a.user != "" {
		recipes = append(recipes, a.libvirtSecret(iqn))
	}

	libvirt := a.libvirtOverISCSI(iqn, u)
	if overNBD { // an older libvirt reconnects only over iSCSI
		libvirt.ID = "libvirt-iscsi"
	}
	return append(recipes, libvirt)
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

// saveSecret returns the shell command that writes the file for secretFromFile, or "" if CHAP is
// off.
func (a *attachment) saveSecret() string {
	if a.user == "" {
		return ""
	}
	return "(umask 077; echo SECRET > " + shell.Word(a.user+".secret") + ")"
}

// secretFromFile returns a shell word that expands to the user's secret, which is printable ASCII.
// Like the gateway, it drops what Windows adds to a file: carriage returns, a byte order mark, and
// the zero bytes of UTF-16.
func secretFromFile(user string) string {
	return `"$(LC_ALL=C tr -cd ' -~' < ` + shell.Word(user+".secret") + `)"`
}

// generationNote precedes commands that remove a target by its exact name, if the host may know the
// target under another generation. list is the command that shows the host's targets.
func (a *attachment) generationNote(iqn, list string) []string {
	if _, generation := iscsi.CutGeneration(iqn); generation == 0 && !a.elsewhere {
		return nil
	}
	return []string{"# If " + list + " shows the target with another ending " + iscsi.GenerationMark + "N, or with none, use that name in the next commands."}
}

func (a *attachment) windows(iqn string, u *url.URL) api.AttachRecipe {
	name := shell.PowerShell(iqn)
	sessions := "Get-IscsiSession | Where-Object TargetNodeAddress -eq " + name
	r := api.AttachRecipe{ID: "windows", On: "Windows over iSCSI (PowerShell, from its documentation, not tried)" + a.secretsNote()}
	r.On += "; Windows removes the disk after 60 seconds without the gateway, unless you raise MaxRequestHoldTime"

	// PowerShell cannot add a static target, and QAddTarget takes no port. T keeps the target after
	// a restart, and * selects a default.
	r.Lines = append(recipe.Preparation(recipe.Windows),
		fmt.Sprintf("iscsicli AddTarget %s * %s %s 0 T * * * * * * * * * 0", name, shell.PowerShell(u.Hostname()), u.Port()))

	// Under the default policy of Windows Server, a shared disk arrives offline and read-only.
	r.Mount = []string{sessions + " | Get-Disk | Set-Disk -IsOffline $false"}
	if !a.readOnly {
		r.Mount = append(r.Mount, sessions+" | Get-Disk | Set-Disk -IsReadOnly $false")
	}

	// Unregister-IscsiSession would need a session, and there is none if the gateway is lost.
	logins := `Get-CimInstance -Namespace root\wmi -ClassName MSiSCSIInitiator_PersistentLoginClass` +
		` | Where-Object TargetName -eq ` + name
	r.Detach = []string{
		sessions + " | Get-Disk | Set-Disk -IsOffline $true",
		logins + " | ForEach-Object { iscsicli RemovePersistentTarget" +
			" $_.InitiatorInstance $_.TargetName $_.InitiatorPortNumber $_.TargetPortal.Address $_.TargetPortal.Port }",
		"if (" + sessions + ") { Disconnect-IscsiTarget -NodeAddress " + name + " -Confirm:$false }",
		"iscsicli RemoveTarget " + name,
	}

	r.Detach = append(a.generationNote(iqn, "Get-IscsiTarget"), r.Detach...)

	connect := "Connect-IscsiTarget -NodeAddress " + name + fmt.Sprintf(" -IsPersistent $%t", !a.isPoint)
	if a.user != "" {
		r.On += "; Windows accepts only secrets of 12 to 16 characters"
		r.SaveSecret = "Set-Content -Value 'SECRET' -LiteralPath " + shell.PowerShell(a.user+".secret")
		kind := "ONEWAYCHAP"
		if a.gateway != "" {
			kind = "MUTUALCHAP"
			r.Lines = append(r.Lines, "Set-IscsiChapSecret -ChapSecret "+secretInPowerShell(a.gateway))
		}
		connect += " -AuthenticationType " + kind + " -ChapUsername " + shell.PowerShell(a.user) + " -ChapSecret " + secretInPowerShell(a.user)
	}

	r.Lines = append(r.Lines, "if (-not ("+sessions+")) { "+connect+" }")
	if a.isEmpty { // one pipeline, so that no command runs unless this target has a session and a disk without partitions
		r.Format = []string{sessions +
			" | Select-Object -First 1 | Get-Disk | Where-Object PartitionStyle -eq RAW | Initialize-Disk -PartitionStyle GPT -PassThru" +
			" | New-Partition -AssignDriveLetter -UseMaximumSize | Format-Volume -FileSystem NTFS"}
	}

	return r
}

func (a *attachment) esxi(iqn string, u *url.URL) api.AttachRecipe {
	if a.blockSize > 512 {
		return api.AttachRecipe{ID: "esxi", On: "ESXi over iSCSI: ESXi does not support blocks of 4096 bytes; create a volume with --block-size 512"}
	}

	const rescan = "esxcli storage core adapter rescan --adapter=ADAPTER"
	target := " --adapter=ADAPTER --address=" + shell.Word(u.Host) + " --name=" + shell.Word(iqn)
	r := api.AttachRecipe{ID: "esxi", On: "ESXi over iSCSI (from its documentation, not tried); ADAPTER is a name from the adapter list" + a.secretsNote()}
	r.SaveSecret = a.saveSecret()
	r.Lines = append(recipe.Preparation(recipe.ESXi), "esxcli iscsi adapter discovery statictarget add"+target)
	r.Detach = []string{"# First stop the VMs on the datastore, and unmount it."}

	r.Detach = append(r.Detach, a.generationNote(iqn, "esxcli iscsi adapter target list")...)

	removed := target
	if a.elsewhere {
		removed = " --adapter=ADAPTER --address=" + unknownAddress + " --name=" + shell.Word(iqn)
		r.Detach = append(r.Detach, "esxcli iscsi adapter discovery statictarget list # shows ADAPTER and "+unknownAddress)
	}

	r.Detach = append(r.Detach,
		"# If the gateway is listed under Dynamic Discovery, remove it there, or the rescan adds the target again.",
		"esxcli iscsi adapter discovery statictarget remove"+removed,
		"esxcli iscsi session remove --adapter=ADAPTER --name="+shell.Word(iqn),
		rescan)

	chap := func(direction, user string) {
		r.Lines = append(r.Lines, "esxcli iscsi adapter target portal auth chap set"+target+
			" --direction="+direction+" --level=required --authname="+shell.Word(user)+" --secret="+secretFromFile(user))
	}

	if a.user != "" {
		chap("uni", a.user)
	}
	if a.user != "" && a.gateway != "" {
		chap("mutual", a.gateway)
	}

	r.Lines = append(r.Lines, rescan)
	return r
}

// secretInPowerShell returns an expression for the user's secret. Without -LiteralPath, brackets in
// the name would be wildcards.
func secretInPowerShell(user string) string {
	return "(Get-Content -LiteralPath " + shell.PowerShell(user+".secret") + ")"
}

// initiatorName returns the name under which QEMU must log in, or "" if any will do. note says what
// the user must fill in.
func (a *attachment) initiatorName() (name, note string) {
	switch len(a.initiators) {
	case 0:
		return "", ""
	case 1:
		return a.initiators[0].Name, ""
	}
	return "INITIATOR", "; INITIATOR is this host's name in the access rules"
}

// secretAsFile returns a word for bash that names a file with the user's secret. QEMU and libvirt
// would take a line break for a part of it.
func secretAsFile(user string) string { return `<(printf %s ` + secretFromFile(user) + `)` }

func (a *attachment) qemuOverISCSI(iqn string, u *url.URL) api.AttachRecipe {
	options := "driver=iscsi,node-name=" + a.blockNode() + ",transport=tcp,portal=" + escapeCommas(u.Host) + ",target=" + escapeCommas(iqn) + ",lun=0"
	name, note := a.initiatorName()
	if name != "" {
		options += ",initiator-name=" + escapeCommas(name)
	}

	var object string
	if a.user != "" {
		object = "-object secret,id=" + a.blockNode() + "-chap,file=" + secretAsFile(a.user) + " "
		options += ",user=" + escapeCommas(a.user) + ",password-secret=" + a.blockNode() + "-chap"
	}

	return api.AttachRecipe{
		ID:         "qemu",
		On:         "QEMU over iSCSI, as options of its command line in bash" + note + a.secretsNote(),
		SaveSecret: a.saveSecret(),
		Lines:      []string{object + a.blockdev(options)},
		Detach:     a.detachFromQEMU(),
	}
}

// libvirtSecret stores the CHAP secret under the target's name, by which the disk element refers to
// it. libvirt refuses a second secret for one target, so the steps reuse an existing one.
func (a *attachment) libvirtSecret(iqn string) api.AttachRecipe {
	r := api.AttachRecipe{
		ID:         "libvirt-secret",
		On:         "libvirt's CHAP secret, once on each host, in bash" + a.secretsNote(),
		SaveSecret: a.saveSecret(),
	}

	find := "virsh secret-list | awk -v target=" + shell.Word(iqn) + " '$3 == target { print $1 }'"
	secret := libvirtxml.Secret{Private: "yes", Usage: &libvirtxml.SecretUsage{Type: "iscsi", Target: iqn}}
	if text, err := secret.Marshal(); err == nil {
		oneLine := strings.Join(strings.Fields(text), " ")
		r.Lines = []string{
			"uuid=$(" + find + " | grep . || virsh secret-define <(echo " + shell.Word(oneLine) + ") | grep -oE '[0-9a-f-]{36}')",
			`virsh secret-set-value "$uuid" --plain --file ` + secretAsFile(a.user)}
	}

	r.Detach = []string{find + " | xargs -r virsh secret-undefine"}
	return r
}

func (a *attachment) libvirtOverISCSI(iqn string, u *url.URL) api.AttachRecipe {
	source := &libvirtxml.DomainDiskSourceNetwork{
		Protocol: "iscsi",
		Name:     iqn + "/0",
		Hosts:    []libvirtxml.DomainDiskSourceHost{{Name: u.Hostname(), Port: u.Port()}},
	}

	name, note := a.initiatorName()
	if name != "" {
		source.Initiator = &libvirtxml.DomainDiskSourceNetworkInitiator{IQN: &libvirtxml.DomainDiskSourceNetworkIQN{Name: name}}
	}
	if a.user != "" {
		source.Auth = &libvirtxml.DomainDiskAuth{Username: a.user, Secret: &libvirtxml.DomainDiskSecret{Type: "iscsi", Usage: iqn}}
	}

	d := newDiskXML(a.disk(), Disk{}, "vdb")
	d.Source = &libvirtxml.DomainDiskSource{Network: source}
	return a.diskRecipe("libvirt over iSCSI, among the devices of a domain (for virsh edit, or as a file for virsh attach-device)"+note, d)
}
