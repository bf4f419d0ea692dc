package site

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

func init() { scenarios["storage-rollback"] = storageRollback }

// sanDisk is a block device whose content can change without a trace on the host.
type sanDisk struct {
	*vm
	sysfs string
}

// rollBack gives the device an earlier content, as its storage would.
func (d sanDisk) rollBack(content cells) {
	d.log("roll the storage back")
	f, err := os.OpenFile(strings.TrimSpace(string(d.read(d.sysfs+"/loop/backing_file"))), os.O_WRONLY, 0)
	d.must(err)
	defer f.Close()
	_, err = f.Write(content.bytes())
	d.must(err)
	d.tool("blockdev", "--flushbufs", "/dev/"+filepath.Base(d.sysfs))
}

func (d sanDisk) bytesRead() int {
	const sectorsRead = 2
	n, err := strconv.Atoi(strings.Fields(string(d.read(d.sysfs + "/stat")))[sectorsRead])
	d.must(err)
	return n * 512
}

// storageRollback loses one cell of a device before a restore, and again during a held failback.
func storageRollback(t *testing.T, l *lab) {
	testenv.NeedRoot(t, "for a loop device")
	s := newSite(t, l)
	s.populate(0)
	v := s.newVM("vm1", s.sources()[0]) // without a random disk, which could make bookmark start the VM
	v.start()
	v.protectAll()
	s.draftPlan(v)
	old := s.randomCells(256)
	device := s.onDevice(data, old)
	device.idle = true
	device.opaque = false // rounds must read it while the VM is off
	v.plug(device, old)
	d := sanDisk{v, "/sys/block/" + filepath.Base(device.image)}
	old = slices.Clone(old)
	old[101]++ // no sample has it

	v.stop()
	snapshot, want := v.bookmark()
	v.edit(system.name, "qcow2", v.top())
	v.bookmark()
	before := v.remember()
	d.rollBack(old)
	v.restoreAndStart([]string{"restore", v.machine, "--at", snapshot, "--yes"}, want, before)

	s.failOver(failover{selection: selection{vms: s.vms}})
	v.edit(data.name, "raw", v.byName(data.name).image)
	v.start()
	v.bookmark()
	f := &failback{site: s, returning: s.vms, commands: map[string]chan result{}}
	s.repeat(node, "failback", "--plan", plan, "--hold")
	f.reach(api.StageHeld)
	s.killLibvirt(v.home)
	d.rollBack(old)
	v.guest.suspend()
	want = v.remember()
	held := d.bytesRead()
	f.reach(api.StageStopping)
	f.awaitPowerButton(v)
	stopped := d.bytesRead()
	v.halt()
	f.reach(api.StageStarting)
	during := d.bytesRead() - stopped
	t.Logf("of %d bytes, %d were read before the outage, and %d during it", len(old)*cellBytes, stopped-held, during)

	if during >= len(old)*cellBytes {
		t.Error("the whole device was read while the VM was down")
	}

	f.reach(api.StageDone)
	v.running = true
	v.comeHome(want)
	s.awaitReady()
}
