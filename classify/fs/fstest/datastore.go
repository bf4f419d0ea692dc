package fstest

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// Datastore is an LVM volume group whose logical volumes are the disks of VMs. It is made by LVM's
// tools, without the device mapper.
type Datastore struct {
	Disks []string // paths of the images of its physical volumes

	t     testing.TB
	loops []string
}

// NewDatastore creates the volume group "san" on the given number of disks, each with 127 extents
// of 1 MiB. It needs root.
func NewDatastore(t testing.TB, disks int) *Datastore {
	t.Helper()
	testenv.NeedRoot(t, "use loop devices")
	testenv.Need(t, "lvm")

	d := &Datastore{t: t}
	for range disks {
		path := Empty(t, 128<<20)
		loop := strings.TrimSpace(d.run("losetup", "--find", "--show", path))
		t.Cleanup(func() { d.run("losetup", "--detach", loop) })
		d.Disks = append(d.Disks, path)
		d.loops = append(d.loops, loop)
	}

	d.LVM(append([]string{"vgcreate", "--physicalextentsize", "1M", "san"}, d.loops...)...)
	return d
}

func (d *Datastore) run(program string, args ...string) string {
	d.t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		d.t.Fatalf("%s: %v\n%s", cmd, err, &stderr)
	}
	return string(out)
}

// LVM runs a command of LVM that sees only the datastore's disks, and returns its output.
func (d *Datastore) LVM(args ...string) string {
	d.t.Helper()
	options := []string{"--driverloaded", "n", "--config", "backup{backup=0 archive=0}", "--devices", strings.Join(d.loops, ",")}
	return d.run("lvm", append(args, options...)...)
}

// Extents is a range of physical extents on one disk.
type Extents struct{ Disk, First, Count int }

// Add creates a logical volume from the pieces, and copies the file content to the places that LVM
// reports for it.
func (d *Datastore) Add(name, content string, pieces ...Extents) {
	d.t.Helper()
	for i, p := range pieces {
		place := fmt.Sprintf("%s:%d+%d", d.loops[p.Disk], p.First, p.Count)
		if i == 0 {
			d.LVM("lvcreate", "-an", "-Zn", "-Wn", "-n", name, "-l", fmt.Sprint(p.Count), "san", place)
		} else {
			d.LVM("lvextend", "-l", fmt.Sprint("+", p.Count), "san/"+name, place)
		}
	}

	report := d.LVM("pvs", "--segments", "--noheadings", "--nosuffix", "--units", "b", "--select", "lv_name="+name,
		"-o", "pv_name,pe_start,pvseg_start,seg_start,seg_size")
	for line := range strings.Lines(report) {
		var loop string
		var start, extent, off, n int64
		if _, err := fmt.Sscan(line, &loop, &start, &extent, &off, &n); err != nil {
			d.t.Fatalf("pvs printed %q: %v", line, err)
		}
		copyPart(d.t, d.Disks[slices.Index(d.loops, loop)], content, off, start+extent<<20, n)
	}
}

// InPartition returns the path of a disk whose only partition starts at 1 MiB, and has the content
// of the given file.
func InPartition(t testing.TB, content string) string {
	t.Helper()
	testenv.Need(t, "sfdisk")
	info, err := os.Stat(content)
	if err != nil {
		t.Fatal(err)
	}

	disk := Empty(t, 1<<20+info.Size())
	cmd := exec.Command("sfdisk", "--no-reread", "--no-tell-kernel", disk)
	cmd.Stdin = strings.NewReader("2048,\n")

	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("sfdisk: %v\n%s", err, out)
	}

	copyPart(t, disk, content, 0, 1<<20, info.Size())
	return disk
}
