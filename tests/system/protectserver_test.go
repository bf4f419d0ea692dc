package system

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/testenv"
)

// A server that keeps writing is protected with the command that the gateway prints. Stopping the
// protection removes the agent.
//
//weir:extra
func TestProtectServer(t *testing.T) {
	r := newServerRig(t, guest.Default, upSpec(t), "1s")
	r.boot()
	wants(t, r.sh(r.enroll), "works; tested in /mnt/vda1, /mnt/nvme0n1", "weir protect server --run")
	r.sh(startAgent)
	r.awaitWrites("the first copy", 0)
	r.await("the first copy is a recovery point", func(p api.Protection) bool { return p.Point != nil })
	r.startWriter()
	r.awaitPoint("the writer has started")
	r.sh(killWriter)

	if n := r.comparisons(); n != 2 {
		t.Errorf("whole disks were read %d times, want once each", n)
	}

	r.weir("protect", "stop", "db")
	r.awaitRemoval()
}

// Neither the server nor its copy has a system UUID. An agent in the copy would replace the
// server's recovery points with the copy's content.
//
//weir:full-only
func TestAgentStaysOffInACopyWithoutSystemUUID(t *testing.T) {
	r := newServerRig(t, guest.Default, upSpec(t), "1s")
	r.createDisk("vdb", []byte("content"), 1<<20)
	boot := func(serial string) {
		r.boot("-uuid", "00000000-0000-0000-0000-000000000000", "-drive", r.drive("vdb"), "-device", "virtio-blk-pci,drive=vdb,serial="+serial)
		r.sh("test ! -e /sys/class/dmi/id/product_uuid; [ -e /mnt/vda1/machine-id ] || echo 1234 >/mnt/vda1/machine-id; cp /mnt/vda1/machine-id /etc")
	}

	boot("server")
	r.sh(r.enroll + " --disk /dev/vdb\ncp /etc/weir-protect.json /mnt/vda1; sync")
	r.powerOff()

	boot("copy")
	wants(t, r.sh("cp /mnt/vda1/weir-protect.json /etc\n"+startAgent+"until [ -s /run/agent.log ]; do sleep 0.1; done; cat /run/agent.log"),
		"this machine is a copy")
}

// TestProtectServerTracking checks freezes, writes that are hard to track, the periodic comparison
// and a cutover.
//
//weir:heavy
func TestProtectServerTracking(t *testing.T) {
	onKernels(t, serverKernels, func(t *testing.T, recipe guest.Recipe) {
		r := newServerRig(t, recipe, upSpec(t), "1s")
		r.createDisk("nvme1n1", nil, 48<<20)
		r.createDisk("sda", nil, 8<<20)
		r.boot("-drive", r.drive("nvme1n1"), "-drive", r.drive("sda"), "-device", "virtio-scsi-pci", "-device", "scsi-hd,drive=sda")

		// The second NVMe controller is added after the boot, because Linux 6.12 numbers those that
		// it finds at boot in any order.
		r.monitor("device_add nvme,serial=x,drive=nvme1n1")
		r.sh("until [ -b /dev/nvme1n1 -a -b /dev/sda ]; do sleep 0.1; done")
		r.sh("mkfs.xfs -q --unsupported /dev/nvme1n1; mkdir /mnt/xfs; mount -o discard /dev/nvme1n1 /mnt/xfs") // the option permits a small one
		wants(t, r.sh(`weir protect server --check; test -z "$(find /etc /run /sys/fs/bpf -name '*weir*')"`),
			"works; tested in /mnt/vda1, /mnt/nvme0n1, /mnt/xfs", "The boot disk is not among the protected disks")
		r.sh(r.enroll + " --disk /dev/vda --disk /dev/nvme0n1\n" + startAgent)
		r.await("the first copy is a recovery point", func(p api.Protection) bool { return p.Point != nil })
		r.freezeWhenBusy()
		r.trackUnusualWrites()
		r.cutOver()
	})
}

// Scripts for the guest. stopInFreeze stops the process $agent while its freezer has written the
// second record, and has therefore frozen the first file system. The agent cancels a starting
// freezer if a pass is consistent without it, which is common on a busy machine. The agent
// therefore runs only for short moments while it has a freezer.
const (
	stopInFreeze = `frozen() { [ -e /run/weir-protect/frozen-1 ]; }
	until [ "$(cat /proc/$agent/task/*/children)" ] && kill -STOP $agent && { frozen || sleep 1; } && frozen && sleep 0.3 && frozen; do
		kill -CONT $agent; sleep 0.05
	done` + "\n"
	awaitThaw = "touch /mnt/nvme0n1/thawed /mnt/vda1/thawed\n"
)

// freezeWhenBusy makes reads so slow that the writer overtakes every pass.
func (r *serverRig) freezeWhenBusy() {
	r.throttle(20, 0)
	r.startWriter()
	r.await("the server is too busy", func(p api.Protection) bool { return strings.Contains(p.Reason, "--max-pause") })
	r.sh(killAgent + "weir protect server db --max-pause 8s --disk /dev/vda --disk /dev/nvme0n1 --disk /dev/nvme1n1 --disk /dev/sda\n" + startAgent)
	r.awaitPoint("a freeze")

	const killFreezer = "kill -9 $(cat /proc/$agent/task/*/children)\n"
	const frozen = "agent=$(cat /run/agent)\n" + stopInFreeze
	for i, interruption := range []string{
		killAgent + awaitThaw + startAgent,
		awaitThaw + "kill -CONT $agent",
		killFreezer + "kill -CONT $agent\n" + awaitThaw,
		killFreezer + killAgent + "touch /mnt/nvme0n1/blocked & sleep 2; test ! -e /mnt/nvme0n1/blocked\n" +
			"weir protect server --thaw\n" + awaitThaw + startAgent,
	} {
		r.sh(frozen + interruption)
		testenv.Progress(r.t, "the file systems are thawed after interruption %d", i+1)
	}

	r.awaitPoint("interrupted freezes")
	r.throttle(0, 0)
	r.sh(killWriter)
}

// trackUnusualWrites writes in ways that are hard to track, and where the kernel cannot see it.
func (r *serverRig) trackUnusualWrites() {
	r.sh("sg_raw -s 512 -i /usr/bin/weir /dev/sda 2a 00 00 00 04 00 00 00 01 00") // WRITE (10)
	r.snapshot()
	if r.logged("comparing a whole disk.*passthrough") == 0 {
		r.t.Error("a passthrough write has caused no comparison")
	}

	// XFS submits the discards of a transaction together, so the kernel merges them into NVMe
	// requests with several ranges.
	before := r.comparisons()
	r.sh(`for i in $(seq 10 49); do dd if=/usr/bin/weir of=/mnt/xfs/$i bs=200k skip=$i count=1 conv=fsync 2>/dev/null; done`)
	r.snapshot()

	merged := r.sh(`rm /mnt/xfs/?[02468]; umount /mnt/xfs /mnt/vda1 /mnt/nvme0n1
		dd if=/usr/bin/weir of=/dev/vda bs=1536 seek=14400 count=500 conv=fsync 2>/dev/null
		dd if=/usr/bin/weir of=/dev/sda bs=5000 seek=200 count=200 conv=fsync 2>/dev/null
		awk '{print $13}' /sys/block/nvme1c1n1/stat 2>/dev/null || awk '{print $13}' /sys/block/nvme1n1/stat`)

	r.sameAsDisks("vda", "nvme0n1", "nvme1n1", "sda")
	if after := r.comparisons(); merged == "0" || after != before {
		r.t.Errorf("%s merged discards; whole disks were read %d times before them, and %d times after them", merged, before, after)
	}

	f, err := os.OpenFile(r.path("vda"), os.O_WRONLY, 0)
	r.must(err)
	_, err = f.WriteAt([]byte("written by another host"), 22<<20)
	r.must(err)
	r.must(f.Close())
	r.sh(killAgent + "weir protect server db --compare-every 1s\n" + startAgent)
	r.awaitLongRound()
	r.await("the periodic comparison marks the suspect points", func(p api.Protection) bool { return len(p.Suspect) > 0 })
	r.sh(killAgent + "weir protect server db --compare-every 7d\n" + startAgent)
	r.sameAsDisks("vda")
}

// awaitLongRound waits until a round has lasted 45 s. The agent waits 90 s for the mark of a
// differing chunk, which is too close to the limit of a single wait.
func (r *serverRig) awaitLongRound() {
	r.await("the agent waits for a mark", func(p api.Protection) bool { return p.Round != nil && time.Since(p.Round.Began) > 45*time.Second })
}

// cutOver checks that the last round includes what a stopped application has left in the page
// cache.
func (r *serverRig) cutOver() {
	r.sh("mount /dev/vda1 /mnt/vda1; mount /dev/nvme0n1 /mnt/nvme0n1")
	standby := r.t.TempDir()
	r.weir("protect", "standby", "db", standby)
	r.await("the standby disks are ready", func(p api.Protection) bool { return p.StandbyState == "ready" })
	r.startWriter()
	r.awaitPoint("the repair")

	r.sh(killWriter + `sysctl -qw vm.dirty_writeback_centisecs=0
		dd if=/dev/zero of=/mnt/nvme0n1/inner bs=1M count=1; mke2fs -q -F /mnt/nvme0n1/inner
		mkdir /mnt/inner; mount -t ext4 -o loop /mnt/nvme0n1/inner /mnt/inner`)

	r.weir("migrate", "start", "db", "--wait")
	r.sh("echo the last unsynced write >/mnt/nvme0n1/last; echo the write to a loop device >/mnt/inner/last")
	r.weir("migrate", "cutover", "db")
	r.awaitPowerOff()
	disk, err := os.ReadFile(filepath.Join(standby, "db-nvme0n1.raw"))
	r.must(err)

	for _, text := range []string{"the last unsynced write", "the write to a loop device"} {
		if !bytes.Contains(disk, []byte(text)) {
			r.t.Errorf("the standby disk lacks %s", text)
		}
	}
}
