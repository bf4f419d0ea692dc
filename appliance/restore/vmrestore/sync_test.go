package vmrestore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/ranges"
	"github.com/weirstor/weir/tests/testenv"
)

func TestRestoreIsSafe(t *testing.T) {
	runCases(t, map[string]func(*rig){"inPlace": inPlace, "interrupted": interrupted, "shared": sharedImages})
}

//weir:full-only
func TestRestoreOfChangedVMs(t *testing.T) {
	runCases(t, map[string]func(*rig){
		"advance": advance,
		"layout":  changedLayout,
		"missing": missingVM,
		"used":    usedMeanwhile,
		"lost":    lostBlocks,
		"saved":   savedDifferences,
		"device":  blockDevice,
		"pool":    poolVolume,
	})
}

func inPlace(r *rig) {
	c := content(1)
	base := r.file("base", c["hda"])
	r.Tool("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", base, r.Images[0])
	r.Tool("qemu-img", "snapshot", "-c", "own", r.Images[0])
	r.edit("<memory ", `<description>a &lt;b&gt;&#10;"c"</description><metadata><x:y xmlns:x="urn:x" z="&amp;"><x:w>1</x:w></x:y></metadata><memory `,
		"</devices>", "<graphics type='vnc' passwd='secret'><listen type='none'/></graphics></devices>")
	before := r.definition()
	clear(c["hda"][4096:200000])
	r.restore(c)
	r.wantImage(base, content(1)["hda"])

	if info := r.Tool("qemu-img", "info", r.Images[0]); !strings.Contains(info, " own ") || !strings.Contains(info, base) || r.definition() != before {
		r.t.Errorf("the image or the definition has changed:\n%s\n%s\n%s", info, before, r.definition())
	}
}

func interrupted(r *rig) {
	r.Start()
	r.wantRefusal(content(1), Options{}, "is running")
	r.virsh("managedsave")
	r.virsh("autostart")
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()

	_, err := Sync(ctx, r.target, r.commit(content(1)), Options{Progress: func(p api.Progress) {
		if p.What == "restoring disk hdb" {
			cancel()
		}
	}})
	if !errors.Is(err, context.Canceled) {
		r.t.Fatal(err)
	}

	r.must(os.Remove(filepath.Join(r.Libvirt.Dir, "libvirt", "qemu", "run", "autostarted"))) // as a reboot does
	r.Libvirt.Restart(r.t)
	r.wantNoStart()

	if result := r.restore(content(1)); result.Written >= 2*diskBytes {
		r.t.Errorf("the second attempt wrote %d bytes", result.Written)
	}

	r.Start()
	if state, list := r.virsh("domstate", "--reason"), r.Libvirt.Virsh(r.t, "list", "--autostart"); state != "running (booted)" || !strings.Contains(list, r.Name) {
		r.t.Errorf("the VM is %s, and these start with the host: %s", state, list)
	}

	r.must(Stop(r.t.Context(), r.target, time.Millisecond))
}

func sharedImages(r *rig) {
	link, middle, top := filepath.Join(r.Scratch, "link"), filepath.Join(r.Scratch, "middle"), filepath.Join(r.Scratch, "top")
	r.must(os.Link(r.Images[0], link))
	r.Tool("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", r.Images[1], middle)
	r.Tool("qemu-img", "create", "-f", "qcow2", "-F", "qcow2", "-b", "middle", top)
	r.defineOther(link)
	r.wantRefusal(content(1), Options{}, "disk vda of VM other also depends on")
	r.Libvirt.Virsh(r.t, "undefine", "other")
	r.defineOther(top)
	r.restoreTemplate()
	r.Libvirt.Virsh(r.t, "undefine", "other")
}

func (r *rig) defineOther(image string) {
	r.Libvirt.Define(r.t, fmt.Sprintf(`<domain type='qemu'><name>other</name><memory>65536</memory><os><type>hvm</type></os><devices>
		<disk type='file'><driver type='qcow2'/><source file='%s'/><target dev='vda'/></disk></devices></domain>`, image))
}

// restoreTemplate expects that hdb keeps its image only while that equals the point.
func (r *rig) restoreTemplate() {
	c := disks{"hda": make([]byte, diskBytes), "hdb": make([]byte, diskBytes)}
	result := r.sync(c, Options{})
	if !strings.Contains(r.definition(), r.Images[1]) {
		r.t.Error("an unchanged template has got a new image")
	}
	c["hdb"][0]++
	r.sync(c, Options{Since: result})
	r.release(c)
	r.wantImage(r.Images[1], make([]byte, diskBytes))
}

func advance(r *rig) {
	c := content(1)
	result := r.sync(c, Options{})
	step := func(compared int64) {
		r.t.Helper()
		c["hda"][5000]++
		if result = r.sync(c, Options{Since: result}); result.Compared != compared {
			r.t.Errorf("compared %d bytes, want %d", result.Compared, compared)
		}
	}

	step(4096)
	c["hda"] = append(c["hda"], random(9, 8192)...)
	step(3 * 4096)
	r.Tool("qemu-io", "-f", "raw", "-c", "write 1M 512", r.Images[1])
	step(4096 + diskBytes)
	r.provider.Delete(rpc.FromPoint(result.Point))
	step(int64(len(c["hda"]) + diskBytes + len(c["nvram"])))
	result.Images["hdb"] = ImageState{Stamp: result.Images["hdb"].Stamp} // a wrong record
	step(4096 + diskBytes)
	r.release(c)
}

func changedLayout(r *rig) {
	c, before := content(1), r.definition()
	r.restore(c)
	r.restore(disks{"hda": random(2, diskBytes/2+512), "hdd": random(3, diskBytes)})
	r.wantImage(r.Images[1], c["hdb"])

	if result := r.restore(c); result.Written > diskBytes || !strings.HasSuffix(r.definition(), before[strings.Index(before, "<devices>"):]) {
		r.t.Errorf("the undo wrote %d bytes, and left:\n%s", result.Written, r.definition())
	}

	r.restore(disks{"hda": c["hda"]})
	r.must(os.WriteFile(r.Images[1], []byte("used for something else"), 0o600))
	r.restore(c)
	r.wantImage(r.Images[1], []byte("used for something else"))

	r.target.Exclude = []string{"hdb"}
	other := content(4)
	r.sync(other, Options{})
	other["hdb"] = c["hdb"]
	r.release(other)
}

func missingVM(r *rig) {
	c := content(1)
	r.must(os.WriteFile(r.Images[0], random(0, 4096), 0o600))
	r.must(errors.Join(os.Remove(r.Images[1]), os.Remove(r.NVRAM)))
	r.restore(c)
	r.wantImage(r.Images[0]+".damaged", random(0, 4096))
	delete(c, "nvram")

	original := r.target
	r.target.UUID, r.target.CopyOf = strings.Repeat("ab", 16), original.UUID
	r.wantRefusal(c, Options{}, "another VM with the name")
	r.Name, r.target.Name = "copy", "copy"

	if result := r.restore(c); result.Received != 0 || !strings.Contains(r.definition(), "<link state='down'/>") {
		r.t.Errorf("the copy received %d bytes:\n%s", result.Received, r.definition())
	}

	r.virsh("undefine")

	r.Name, r.target = original.Name, original
	r.virsh("undefine", "--keep-nvram")
	r.target.Directory = r.Scratch
	namesake := r.file("missing-hdd.qcow2", []byte("keep"))
	r.restore(disks{"hda": c["hda"], "hdd": c["hdb"]})
	r.virsh("start", "--paused")
	r.must(Stop(r.t.Context(), r.target, time.Hour))

	if string(r.read(namesake)) != "keep" {
		r.t.Error("an existing file was overwritten")
	}
}

func usedMeanwhile(r *rig) {
	write := func() { r.Tool("qemu-io", "-f", "raw", "-c", "write 0 512", r.Images[1]) }
	plan, err := Inspect(r.t.Context(), r.target, r.commit(content(1)))
	r.must(err)
	write()
	r.wantRefusal(content(1), Options{Stamp: plan.Stamp}, "changed after the restore had begun")
	r.wantRefusal(content(1), Options{Progress: func(p api.Progress) {
		if p.What == "comparing disk nvram" {
			write()
		}
	}}, "changed after the restore had begun")
}

func lostBlocks(r *rig) {
	c := disks{"hda": random(1, diskBytes), "hdb": make([]byte, diskBytes)}
	r.provider.Damaged, r.provider.Scrubbed = ranges.Set{{Off: 8192, Len: 4096}}, true
	r.wantRefusal(c, Options{}, "4096 bytes at 8192 of volume m-hda")
	r.provider.Scrubbed = false

	if _, err := Sync(r.t.Context(), r.target, r.commit(c), Options{}); !errors.Is(err, api.ErrDiffers) {
		r.t.Fatal(err)
	}

	r.wantNoStart()
	if result := r.sync(c, Options{Salvage: true, Since: r.sync(c, Options{Salvage: true})}); !slices.Equal(result.Lost, api.VolumeRanges{{
		Volume: "m-hda",
		Off:    8192,
		Len:    4096,
	}}) {
		r.t.Errorf("lost: %v", result.Lost)
	}

	clear(c["hda"][8192:][:4096])
	r.release(c)
}

func savedDifferences(r *rig) {
	point, later := content(1), content(1)
	clear(later["hda"][70000:170000])
	later["hda"] = append(later["hda"], random(2, 1024)...)
	r.restore(later)
	saved, err := SaveDifferences(r.t.Context(), r.target, r.commit(point), Saving{}, nil)
	if err != nil || len(saved) != 1 || saved[0].Bytes > 150000 {
		r.t.Fatal(saved, err)
	}
	r.must(os.WriteFile(saved[0].Base, point["hda"], 0o600))
	r.wantImage(saved[0].File, later["hda"])
}

//weir:full-only
func TestRestoreToAFullFileSystem(t *testing.T) {
	testenv.NeedRoot(t, "to mount a small file system")
	dir := virttest.Dir(t)
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=2500k"); err != nil { // libvirt would not see a later mount
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	runCases(t, map[string]func(*rig){"space": func(r *rig) { fullFileSystem(r, dir) }})
}

func fullFileSystem(r *rig, dir string) {
	image := filepath.Join(dir, "hdb")
	r.edit(r.Images[1], image)
	r.wantRefusal(content(1), Options{}, "the restore of VM space")
	if _, err := Inspect(r.t.Context(), r.target, r.commit(content(1))); !strings.Contains(fmt.Sprint(err), "the restore of VM space") {
		r.t.Errorf("the dry run returned %v", err)
	}
	r.must(os.WriteFile(image, random(0, diskBytes), 0o600))
	r.restore(content(1)) // overwriting needs no space
}

// useLoopDevice puts hdb on a loop device, which the caller detaches.
func (r *rig) useLoopDevice() string {
	testenv.NeedRoot(r.t, "for a loop device")
	out, err := exec.Command("losetup", "--find", "--show", r.Images[1]).CombinedOutput()
	if err != nil {
		testenv.Missing(r.t, "a loop device: %s", out)
	}
	device := string(bytes.TrimSpace(out))
	r.replaceSecondDisk("block", "dev='"+device+"'")
	return device
}

func blockDevice(r *rig) {
	device := r.useLoopDevice()
	defer r.Tool("losetup", "--detach", device)

	c := content(1)
	r.wantRefusal(disks{"hda": c["hda"], "hdb": random(1, 2*diskBytes)}, Options{}, "but needs")
	mounted, err := os.OpenFile(device, os.O_EXCL, 0)
	r.must(err)
	r.wantRefusal(c, Options{}, "busy")
	mounted.Close()
	r.restore(c)
	r.sync(disks{"hda": c["hda"], "hdb": make([]byte, 4608)}, Options{})
	clear(c["hdb"][:4608])
	r.release(c)
}

func poolVolume(r *rig) {
	r.Libvirt.Virsh(r.t, "pool-create-as", "images", "dir", "--target", filepath.Dir(r.Images[1]))
	r.replaceSecondDisk("volume", "pool='images' volume='hdb.raw'")
	r.target.Exclude = []string{"hda"}
	r.sync(content(1), Options{})
	r.wantNoStart()
	r.sync(content(2), Options{})
	r.wantImage(r.Images[1], content(2)["hdb"])
}

func (r *rig) replaceSecondDisk(kind, source string) {
	r.virsh("detach-disk", "hdb", "--config")
	r.edit("</devices>", fmt.Sprintf("<disk type='%s'><driver type='raw'/><source %s/><target dev='hdb'/></disk></devices>", kind, source))
}
