package vmrestore

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/machine/platform"
	"github.com/weirstor/weir/appliance/machine/storeddomain"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/tests/testenv"
)

// commitWhole returns a point with the VM's present domain. c may also have the volumes uefi and
// tpm.
func (r *rig) commitWhole(c disks) Point {
	def, volumes := machinedef.Default(api.FirmwareBIOS), map[string][]byte{}
	def.Chipset, def.Disks = api.ChipsetI440FX, []machinedef.Disk{{Volume: "m-hda", Bus: api.BusIDE}, {Volume: "m-hdb", Bus: api.BusIDE}}
	for name, content := range c {
		volumes["m-"+name] = content
	}

	if c["uefi"] != nil {
		def.Firmware, def.UEFIVariables, def.UEFICode.Volume = api.FirmwareUEFI, "m-nvram", "m-uefi"
	}
	if c["tpm"] != nil {
		def.TPM = api.MachineTPM{Model: "tpm-crb", Version: "2.0", Volume: "m-tpm"}
	}

	r.must(r.target.withDomain(r.t.Context(), func(l *libvirt.Libvirt, d domain) (err error) {
		def.Domain, err = storeddomain.Read(l, d.handle)
		return err
	}))

	stored, err := machinedef.Encode(def)
	r.must(err)
	p, err := NewPoint(&r.provider, r.provider.Commit(volumes), "m", stored)
	r.must(err)
	return p
}

func (r *rig) domainXML() *virt.Node {
	root, err := virt.ParseXML(r.definition())
	r.must(err)
	return root
}

// restoreWhole restores p, and checks that the VM has the firmware and the variables of c.
func (r *rig) restoreWhole(p Point, c disks) {
	r.t.Helper()
	_, err := Sync(r.t.Context(), r.target, p, Options{})
	r.must(err)
	r.must(Release(r.t.Context(), r.target))
	if boot := r.domainXML().Find("os"); c["uefi"] != nil {
		r.wantImage(boot.Find("loader").Content(), c["uefi"])
		r.wantImage(boot.Find("nvram").Content(), c["nvram"])
	} else if boot.Find("loader") != nil || boot.Find("nvram") != nil {
		r.t.Fatalf("a VM with BIOS has %s", boot)
	}
}

//weir:extra
func TestWholeMachine(t *testing.T) {
	testenv.Need(t, "swtpm", "swtpm_setup")
	runCases(t, map[string]func(*rig){
		"firmware":  restoreFirmwareAndTPM,
		"deleted":   restoreDeletedDomain,
		"automatic": restoreAutomaticFirmware,
	})
}

func restoreFirmwareAndTPM(r *rig) {
	c, variables := content(1), r.read(r.NVRAM)
	c["uefi"], c["nvram"], c["tpm"] = random(2, 64<<10), random(3, 128<<10), r.read("../../machine/platform/testdata/tpm-0.5.0.tar")
	r.restoreWhole(r.commitWhole(c), c)
	r.wantImage(r.NVRAM, variables)

	state := filepath.Join(r.Libvirt.Dir, "c/libvirt/qemu/swtpm", r.virsh("domuuid"), "tpm2/tpm2-00.permall")
	if r.wantImage(state, []byte("sealed")); r.domainXML().Find("devices", "tpm").Attr("model") != "tpm-crb" {
		r.t.Error("the VM has no TPM")
	}

	r.must(os.WriteFile(state, []byte("newer"), 0o600))
	r.target.Exclude = []string{platform.TPMName}
	delete(c, "uefi")
	r.restoreWhole(r.commitWhole(c), c)
	r.wantImage(state, []byte("newer"))

	r.target.Exclude, c["uefi"] = nil, random(4, 64<<10)
	r.restoreWhole(r.commitWhole(c), c)
	r.wantImage(state, []byte("sealed"))

	if kept, _ := filepath.Glob(state + ".weir-*"); len(kept) != 1 || !bytes.Equal(r.read(kept[0]), []byte("newer")) {
		r.t.Errorf("the replaced state is not among %q", kept)
	}
}

func restoreDeletedDomain(r *rig) {
	const password = "s3cr3t"
	ctx, c := r.t.Context(), content(1)
	c["uefi"] = r.read(platform.LoaderOf(r.domainXML()).Path)
	known, log := r.commitWhole(c).Domain, filepath.Join(r.Scratch, "serial.log")
	r.edit("</name>", "</name><title>Shop</title>", "</devices>", "<graphics type='vnc' passwd='"+password+"'/><serial type='file'><source path='"+log+"'/></serial></devices>")

	p, want := r.commitWhole(c), r.domainXML()
	if stored, _ := storeddomain.Unpack(p.Domain); strings.Contains(stored.String(), password) {
		r.t.Error("the point has the password of the display")
	}

	r.virsh("undefine", "--nvram")
	for _, image := range r.Images {
		r.must(os.Remove(image))
	}

	for _, own := range []string{p.Domain, "", known} {
		p.Known = own
		plan, err := Inspect(ctx, r.target, p)
		r.must(err)

		lists := func(text string) bool {
			return slices.ContainsFunc(plan.Notes, func(note string) bool { return strings.Contains(note, text) })
		}

		if foreign := own != p.Domain; lists(log) != foreign || (plan.Confirmation != "") != foreign || lists("<disk ") != (own == "") {
			r.t.Fatalf("%+v", plan)
		} else if foreign { // Confirmed is still that of the previous plan
			if _, err := Sync(ctx, r.target, p, Options{}); err == nil || !strings.Contains(err.Error(), "not confirmed") {
				r.t.Fatalf("without its confirmation: %v", err)
			}
		}

		r.target.Confirmed = plan.Confirmation
	}

	r.restoreWhole(p, c)
	r.wantImage(r.Images[1], c["hdb"])
	got := r.domainXML()
	if now := got.Find("devices", "graphics").Attr("passwd"); len(now) != 8 || now == "withheld" {
		r.t.Errorf("the display has the password %q", now)
	}

	for _, x := range []*virt.Node{got, want} {
		x.Find("devices", "graphics").Unset("passwd")
		x.Remove(x.Find("metadata"))
	}

	if !slices.Equal(strings.Fields(got.String()), strings.Fields(want.String())) {
		r.t.Errorf("the domain was\n%s\nand is\n%s", want, got)
	}
}

// A VM whose firmware libvirt chooses keeps that choice, as long as it is the firmware of the
// point.
func restoreAutomaticFirmware(r *rig) {
	root, c := r.domainXML(), content(1)
	boot := root.Find("os")
	boot.Children = boot.All("type")
	boot.Set("firmware", "efi")
	r.Libvirt.Define(r.t, root.String())
	live := func(element string) string { return r.virsh("dumpxml", "--xpath", "//"+element+"/text()") }
	r.virsh("start", "--paused")
	c["uefi"] = r.read(live("loader"))
	variables := live("nvram")
	r.virsh("destroy")
	_, err := Sync(r.t.Context(), r.target, r.commitWhole(c), Options{})
	r.must(err)
	r.must(Release(r.t.Context(), r.target))
	r.virsh("start", "--paused")
	defer r.virsh("destroy")

	if r.wantImage(variables, c["nvram"]); live("nvram") != variables || r.domainXML().Find("os").Attr("firmware") != "efi" {
		r.t.Error(r.definition())
	}
}
