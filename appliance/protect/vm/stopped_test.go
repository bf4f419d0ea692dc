package vm

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/testenv"
)

func TestOnlyUnderstoodDisksAreReadOffline(t *testing.T) {
	v := vmtest.New(t, vmtest.Options{Formats: []string{"qcow2", "raw"}, Size: 1 << 20})
	v.Tool("qemu-img", "rebase", "-u", "-F", "raw", "-b", filepath.Base(v.Images[1]), v.Images[0])

	const top, base = "<source file='TOP'/>", "<backingStore type='file'><format type='raw'/><source file='BASE'/>"
	for content, refusal := range map[string]string{
		top + "<serial>1</serial><iotune><total_iops_sec>9</total_iops_sec></iotune>": "",
		top + base + "<backingStore/></backingStore>":                                 "",
		top + "<backingStore/>":                              "different backing images",
		top + base + base + "</backingStore></backingStore>": "different backing images",
		top + base + "<encryption/></backingStore>":          "<encryption>",
		top + "<encryption format='luks'/>":                  "<encryption>",
		top + "<future/>":                                    "<future>",
		"<source file='TOP'><slices/></source>":              "<slices>",
		"<source file='TOP' fdgroup='g'/>":                   "fdgroup",
		"<source protocol='rbd' name='a'/>":                  "protocol",
	} {
		text := strings.NewReplacer("TOP", v.Images[0], "BASE", v.Images[1]).Replace(content)
		x, err := virt.ParseXML("<disk type='file'><driver name='qemu' type='qcow2'/>" + text + "</disk>")
		if err != nil {
			t.Fatal(err)
		}
		d := diskOf(x)
		if err := inspectImage(t.Context(), &d); (err == nil) != (refusal == "") || !strings.Contains(fmt.Sprint(err), refusal) {
			t.Errorf("%s: got %v, want the refusal %q", content, err, refusal)
		}
	}
}

//weir:full-only
func TestEveryFileOfTheChainIsWatched(t *testing.T) {
	r := newRig(t, vmtest.Options{Formats: []string{"qcow2"}})
	r.round("hda")
	r.Stop()
	base, data, times := r.Images[0]+".base", r.Images[0]+".data", r.Images[0]+".times"
	r.Tool("qemu-img", "create", "-f", "raw", base, "64M")
	r.Tool("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", base, "-o", "data_file="+data, r.Images[0])
	r.Tool("qemu-io", "-c", "write -P 1 0 64k", r.Images[0])
	r.round("hda")

	for _, file := range []string{base, data} {
		r.round()
		r.Tool("touch", "-r", file, times)
		r.Tool("qemu-io", "-f", "raw", "-c", "write -P 2 0 128k", file)
		r.Tool("touch", "-r", times, file)
		r.round("hda")
		r.checkCopies()
	}

	t.Log("the other gateway of a pair has the state, and an image with the same path")
	r.must(os.Remove(hostPath(r.source.dir)))
	r.restartGateway()
	r.fails("another gateway")
	r.Start()
	r.round("hda")
	r.Stop()
	r.round("hda")
}

// After a restart, libvirt describes a VM that has migrated like one that was shut down.
//
//weir:full-only
func TestLibvirtForgetsHowTheVMEnded(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"raw"}})
	r.round("hda")
	r.write(0, 0, 4096, 1)
	r.Stop()
	stopped := time.Now()
	r.Libvirt.Restart(t)
	r.round("hda")
	r.checkCopies()
	r.restartGateway()

	if r.round(); !r.result.ShutOff || r.result.Doubt == "" || r.result.Moment.After(stopped) {
		t.Errorf("the result %+v presents the images as the current state of the VM", r.result)
	}

	t.Log("the state is lost")
	r.must(stateFile(r.source.dir).Remove(r.source.files))
	r.restartGateway()
	r.fails("may be on another host")

	t.Log("a round has seen the shutdown")
	r.Start()
	r.Stop()
	r.round("hda")
	r.Libvirt.Restart(t)
	r.restartGateway()

	if r.round(); r.result.Doubt != "" {
		t.Error(r.result.Doubt)
	}

	t.Log("the VM may have run since")
	r.Tool("qemu-io", "-f", "raw", "-c", "write 0 4k", r.Images[0])
	r.fails("may be on another host")

	t.Log("the printed command ends the doubt")
	_, command, _ := strings.Cut(r.try().Error(), "start the VM here:\n  ")
	r.Tool("sh", "-c", command)
	r.round("hda")
}

//weir:full-only
func TestUnusualDisks(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"raw", "raw"}})
	r.Stop()
	pool := virttest.Dir(t)
	for _, name := range []string{"usb", "transient", "volume", "filtered"} {
		r.Tool("qemu-img", "create", "-f", "raw", filepath.Join(pool, name), "1M")
		r.Tool("qemu-io", "-f", "raw", "-c", "write -P 7 0 4k", filepath.Join(pool, name))
	}

	r.Libvirt.Virsh(t, "pool-define-as", "data", "dir", "--target", pool)
	r.Libvirt.Virsh(t, "pool-start", "data")
	disks := fmt.Sprintf(`<disk type='file'><source file='%[1]s/usb'/><target dev='sda' bus='usb'/></disk>
<disk type='file'><source file='%[1]s/transient'/><target dev='vda'/><transient/></disk>
<disk type='volume'><source pool='data' volume='volume'/><target dev='vdb'/></disk>
<disk type='file'><driver copy_on_read='on'/><source file='%[1]s/filtered'/><target dev='vdc'/></disk></devices>`, pool)

	edit := strings.NewReplacer("</devices>", disks, "index='0' model='none'", "index='0' model='qemu-xhci'")
	r.Libvirt.Define(t, edit.Replace(r.Libvirt.Virsh(t, "dumpxml", r.Name)))
	r.source.config.Exclude = []string{"hdb"}
	copied := []string{"hda", "sda", "vdb", "vdc"}
	r.round(copied...)
	r.Start()
	r.Libvirt.Virsh(t, "pool-destroy", "data")
	r.round()
	r.since = "" // the disks are also read through the running QEMU
	r.round(copied...)
	r.round()

	if slices.ContainsFunc(copied[1:], func(name string) bool { return r.copies[name][0] != 7 }) {
		t.Error("a copy lacks the disk's data")
	}
	if w := r.machine.Uncopied; len(w) != 1 || !strings.Contains(w[0], "--exclude vda") || len(r.result.Definition.Disks) != len(copied) {
		t.Errorf("warnings %q, definition %+v", w, r.result.Definition)
	}
}

// A plain QEMU leaves no trace of a migration once it has quit.
func TestQEMUQuitsAfterSignsOfAMigration(t *testing.T) {
	r := newRig(t, vmtest.Options{Formats: []string{"raw"}})
	r.round("hda")
	r.must(r.source.Release(t.Context()))
	r.Stop()
	r.restartGateway()
	r.fails("may have been migrating")

	r.Start()
	r.round("hda")
	r.Monitor("migrate-set-parameters", qmp.Args{"max-bandwidth": 100}, nil)
	r.Monitor("migrate", qmp.Args{"uri": "exec:cat >/dev/null"}, nil)
	r.fails("migrating")
	r.Kill()
	r.fails("may have been migrating")
}

// Writes to the file below a loop device are like those of another host to a shared disk: the
// device's locks and counters miss them.
func TestDeviceThatAnotherHostWrites(t *testing.T) {
	testenv.NeedRoot(t, "create a loop device")
	r := newRig(t, vmtest.Options{Formats: []string{"raw"}})
	r.round("hda")
	r.write(0, 0, 4096, 1)
	r.Stop()
	device := strings.TrimSpace(r.Tool("losetup", "--find", "--show", r.Images[0]))
	held, err := os.Open(device)          // this also keeps the page cache
	r.Tool("losetup", "--detach", device) // takes effect at the last close
	r.must(err)
	defer held.Close()

	r.source.state.Last.Disks[0].Image = device
	r.during = func() {
		r.Tool("qemu-io", "-f", "raw", "-c", "write -P 2 0 4k", "-c", "write -P 3 60M 4k", r.Images[0])
	}

	r.fails("may be running on another host")
	r.round("hda")
	r.checkCopies()
}
