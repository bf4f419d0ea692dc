package vm

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/testenv"
)

// ids runs a round, and returns the IDs of the disks in its definition.
func (r *rig) ids() (ids []string) {
	r.t.Helper()
	r.restartGateway()
	r.must(r.try())
	for _, d := range r.result.Definition.Disks {
		ids = append(ids, d.ID)
	}
	return ids
}

//weir:extra
func TestDisksKeepTheirIDs(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"raw"}})
	virsh := func(command string, args ...string) string {
		return r.Libvirt.Virsh(t, append([]string{command, r.Name}, args...)...)
	}

	dir := virttest.Dir(t)
	attach := func(image, name string) {
		r.Tool("truncate", "--size=1M", filepath.Join(dir, image))
		virsh("attach-disk", filepath.Join(dir, image), name, "--targetbus", "scsi", "--persistent")
	}

	r.Stop()
	r.Libvirt.Define(t, strings.Replace(virsh("dumpxml"), "</devices>", "<controller type='scsi' model='virtio-scsi'/></devices>", 1))
	r.Start()
	attach("first", "sda")

	first := r.ids()
	unchanged := func(after string) {
		t.Helper()
		if got := r.ids(); !slices.Equal(got, first) || !diskid.Valid(got[1]) {
			t.Fatalf("after %s, the IDs are %q, want %q", after, got, first)
		}
	}

	virsh("blockcopy", "sda", filepath.Join(dir, "copy"), "--transient-job", "--pivot")
	unchanged("a block copy")

	virsh("detach-disk", "sda", "--persistent")
	attach("other", "sda")
	if got := r.ids(); got[0] != first[0] || got[1] == first[1] {
		t.Fatalf("another disk of the same name has made the IDs %q out of %q", got, first)
	}

	virsh("detach-disk", "sda", "--persistent")
	attach("copy", "sdb")
	unchanged("the return under another name")

	r.source.config.Exclude = []string{"sdc"}
	virsh("detach-disk", "sdb", "--persistent")
	attach("copy", "sdc")

	if r.ids(); !strings.Contains(fmt.Sprint(r.machine.Warnings), "disk sdb is no longer protected") {
		t.Errorf("a disk has taken an excluded name, and the warnings are %q", r.machine.Warnings)
	}

	r.must(r.source.Remove(t.Context()))
	if strings.Contains(virsh("qemu-monitor-command", "query-blockstats"), "histogram") {
		t.Error("a tag has outlived the protection")
	}
	if r.ids(); len(r.machine.Warnings) > 0 {
		t.Errorf("a new protection has the warnings %q", r.machine.Warnings)
	}

	r.source.config.Exclude = nil

	r.Stop()
	virsh("snapshot-create-as", "--disk-only", "--no-metadata")
	unchanged("an external snapshot")

	t.Log("a standby site defines a domain from the point")

	m := hostconfig.Machine{
		Name:       "standby",
		Definition: *r.result.Definition,
		Disks: map[string]hostconfig.Disk{
			"web-hda": {Kind: hostconfig.File, Place: filepath.Join(dir, "first")},
			"web-sdc": {Kind: hostconfig.NBD, Place: "nbd+unix:///b?socket=" + dir + "/nbd"},
		},
	}

	text, err := m.DomainXML()
	r.must(err)
	standby, err := virt.ParseXML(text)
	r.must(err)

	if got := Identify(t.Context(), standby); got[0].ID != first[0] || got[1].ID != first[1] {
		t.Errorf("its disks are %v, want the IDs %q", got, first)
	}
}

//weir:extra
func TestRoundReadsAnExposedDisk(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"raw"}})
	r.write(0, 4096, 512, 7)
	r.Stop()
	slice := "'><slices><slice type='storage' offset='4096' size='1048576'/></slices></source>"
	r.Libvirt.Define(t, strings.Replace(r.Libvirt.Virsh(t, "dumpxml", r.Name), r.Images[0]+"'/>", r.Images[0]+slice, 1))
	r.fails("<slices>")
	done, err := Expose(t.Context(), r.source.config)
	r.must(err)
	r.round("hda")

	if got := r.copies["hda"]; len(got) != 1<<20 || got[0] != 7 {
		t.Error("the copy is not the disk that the guest sees")
	}

	second, err := Expose(t.Context(), r.source.config) // its server needs another name
	r.must(err)
	second()
	done()
	r.fails("<slices>")
}

func TestStampOfADeviceIgnoresItsTimes(t *testing.T) {
	testenv.NeedRoot(t, "create a loop device")
	v := vmtest.New(t, vmtest.Options{Formats: []string{"raw"}, Size: 1 << 20})
	device := strings.TrimSpace(v.Tool("losetup", "--find", "--show", v.Images[0]))
	defer v.Tool("losetup", "--detach", device)

	after := func(tool string, args ...string) string {
		v.Tool(tool, append(args, device)...)
		stamp, err := WriteStamp(device)
		if err != nil {
			t.Fatal(err)
		}
		return stamp
	}

	read, touched, written := after("cksum"), after("touch"), after("qemu-io", "-f", "raw", "-c", "write 0 512")
	if read != touched || read == written {
		t.Errorf("the stamp %q became %q when the times changed, and %q after a write", read, touched, written)
	}
}
