package vm

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestRounds follows one VM from its first copy, through a shutdown, to the end of its protection.
func TestRounds(t *testing.T) {
	withBoth(t, vmtest.Options{UEFI: true}, func(t *testing.T, r *rig) {
		r.Monitor("block-dirty-bitmap-add", qmp.Args{"node": r.Node(0), "name": "other-tool", "persistent": true}, nil)
		r.write(0, 1<<20, 128<<10, 1)
		r.write(1, diskSize-4096, 4096, 2)
		r.round("hda", "hdb")
		r.checkNoBackup()

		def := r.result.Definition
		if def == nil || def.MemoryBytes != 64<<20 || def.Firmware != api.FirmwareUEFI || def.UEFIVariables != "web-nvram" || len(def.Disks) != 2 ||
			def.Disks[1].Volume != "web-hdb" || def.Disks[1].Bus != api.BusIDE {
			t.Errorf("definition %+v, warnings %v", def, r.source.warnings)
		}

		if vars, _ := os.ReadFile(r.NVRAM); !bytes.Equal(r.copies[nvramName], vars) {
			t.Error("the copy of the UEFI variables differs")
		}

		t.Log("a round shows the moment at which it began, on all disks")
		r.write(0, 0, 4096, 3)
		r.write(1, 0, 4096, 3)
		r.during = func() { r.write(1, 0, 4096, 4) }
		r.round()

		if r.written != 2*64<<10 || r.copies["hdb"][0] != 3 {
			t.Errorf("the round wrote %d bytes and copied value %d, want two chunks and value 3", r.written, r.copies["hdb"][0])
		}

		r.restartGateway()
		r.round()
		if r.written != 64<<10 || r.copies["hdb"][0] != 4 {
			t.Errorf("the next round wrote %d bytes and copied value %d, want one chunk and value 4", r.written, r.copies["hdb"][0])
		}

		t.Log("the last writes before a shutdown are read from the images")
		r.write(0, 2<<20, 4096, 5)
		r.write(1, 2<<20, 4096, 5)
		r.Stop()
		r.restartGateway()
		r.round("hda", "hdb")
		r.checkCopies()

		if !r.result.ShutOff || len(r.machine.Warnings) > 0 {
			t.Errorf("result %+v and warnings %q of a VM that is shut off", r.result, r.machine.Warnings)
		}
		if r.round(); r.written != 0 {
			t.Errorf("a round of unchanged images wrote %d bytes", r.written)
		}

		t.Log("no bitmap outlives QEMU")
		r.Start()
		r.write(0, 3<<20, 4096, 6)
		r.write(1, 3<<20, 4096, 6)
		r.round("hda", "hdb")
		r.must(r.source.Quiesce(t.Context()))

		if !r.Paused() {
			t.Error("the VM runs after Quiesce")
		}

		r.round()
		r.must(stateFile(r.source.dir).Remove(r.source.files))
		r.restartGateway()

		if r.must(r.source.Resume(t.Context())); r.Paused() {
			t.Error("the VM stays paused after the loss of the state and Resume")
		}

		r.must(r.source.Remove(t.Context()))
		r.checkNoBackup()
		if got := r.Bitmaps(); !slices.Equal(got, []string{"other-tool"}) {
			t.Errorf("bitmaps after Remove: %v", got)
		}

		r.Stop()
		r.checkCopies()
	})
}

//weir:full-only
func TestLostTracking(t *testing.T) {
	withBoth(t, vmtest.Options{Formats: []string{"qcow2"}}, func(t *testing.T, r *rig) {
		r.round("hda")
		r.Stop()
		r.Start()
		r.round("hda")

		t.Log("QEMU is killed")
		r.write(0, 0, 4096, 1)
		r.Kill()
		r.Start()
		r.write(0, 1<<20, 4096, 2)
		r.round("hda")
		r.round()

		t.Log("the disk is reverted to an internal snapshot")
		r.Stop()
		r.Tool("qemu-img", "snapshot", "-c", "before", r.Images[0])
		r.Start()
		r.write(0, 1<<20, 4096, 3)
		r.round("hda")
		r.round()
		r.Stop()
		r.Tool("qemu-img", "snapshot", "-a", "before", r.Images[0])
		r.Tool("qemu-img", "snapshot", "-d", "before", r.Images[0])
		r.Start()
		r.round("hda")

		if got := r.copies["hda"][1<<20]; got != 2 {
			t.Errorf("the copy has value %d after the revert, want 2", got)
		}

		t.Log("the disk is grown, and a long range is discarded")
		r.Monitor("block_resize", qmp.Args{"node-name": r.Node(0), "size": 2 * diskSize}, nil)
		r.write(0, 40<<20, 4096, 4)
		r.round("hda")

		for _, command := range []string{"write -z -u 0 48M", "write -P 5 20M 4k", "flush"} {
			r.Monitor("human-monitor-command", qmp.Args{"command-line": fmt.Sprintf("qemu-io -d %s %q", r.source.described.Disks[0].QDev, command)}, nil)
		}

		if r.round(); r.written != 64<<10 {
			t.Errorf("the round wrote %d bytes, want one chunk", r.written)
		}

		r.Stop()
		r.checkCopies()
		if info := r.Tool("qemu-img", "info", r.Images[0]); strings.Contains(info, "weir-") {
			t.Errorf("the image has a bitmap:\n%s", info)
		}
	})
}

//weir:full-only
func TestImagesAreExchanged(t *testing.T) {
	r := newRig(t, vmtest.Options{Formats: []string{"qcow2", "qcow2"}})
	r.write(0, 0, 4096, 1)
	r.round("hda", "hdb")
	r.Stop()
	r.Images[0], r.Images[1] = r.Images[1], r.Images[0]
	r.Start()
	r.round("hda", "hdb")

	t.Log("an image is restored from a recent copy")
	r.Stop()
	r.Tool("cp", r.Images[0], r.Images[0]+".old")
	r.Tool("qemu-io", "-c", "write -P 2 1M 4k", r.Images[0])
	r.round("hda", "hdb")
	r.Tool("mv", r.Images[0]+".old", r.Images[0])
	r.round("hda")
	r.checkCopies()
}

//weir:full-only
func TestExternalSnapshotAndCheckpoint(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"qcow2"}})
	r.round("hda")
	r.write(0, 0, 4096, 1)
	r.Libvirt.Virsh(t, "snapshot-create-as", r.Name, "overlay", "--disk-only", "--no-metadata")
	r.round("hda")
	r.write(0, 1<<20, 4096, 2)
	r.Libvirt.Virsh(t, "blockcommit", r.Name, "hda", "--active", "--pivot", "--wait")
	r.round("hda")

	t.Log("a snapshot is taken and merged between two rounds, as backup scripts do")
	r.Libvirt.Virsh(t, "snapshot-create-as", r.Name, "brief", "--disk-only", "--no-metadata")
	r.write(0, 2<<20, 4096, 3)
	r.Libvirt.Virsh(t, "blockcommit", r.Name, "hda", "--active", "--pivot", "--wait")
	r.round()

	r.Libvirt.Virsh(t, "checkpoint-create-as", r.Name, "nightly")
	r.round()
	r.must(r.source.Remove(t.Context()))

	if got := r.Bitmaps(); !slices.Equal(got, []string{"nightly"}) || r.Libvirt.Virsh(t, "checkpoint-list", r.Name, "--name") != "nightly" {
		t.Errorf("bitmaps after Remove: %v; want only the other tool's checkpoint", got)
	}

	r.Stop()
	r.checkCopies()
}

func (r *rig) signalHolder(signal syscall.Signal) {
	if !vmtest.KillBackupProcess(os.Getpid(), signal) {
		r.t.Error("no holder is running")
	}
}

//weir:full-only
func TestFaultsDuringRound(t *testing.T) {
	withBoth(t, vmtest.Options{}, func(t *testing.T, r *rig) {
		// Each fault follows a write, which the next successful round must still send.
		var value byte
		fault := func(during func(), want string) {
			t.Helper()
			value++
			r.write(0, int64(value)<<20, 4096, value)
			r.write(1, int64(value)<<20, 4096, value)
			r.during = during
			r.fails(want)
			r.checkNoBackup()
			if r.round(); r.copies["hda"][int64(value)<<20] != value {
				t.Errorf("the write before fault %d was lost", value)
			}
		}

		r.Stop()
		r.Tool("qemu-io", "-f", "raw", "-c", "write -P 255 0 48M", r.Images[1])
		r.Start()
		r.round("hda", "hdb")

		t.Log("the gateway stalls while the guest fills the scratch space")
		fault(func() {
			for off := int64(0); off < 48<<20; off += clusterBytes {
				r.write(1, off, 512, 0xfe)
			}
			testenv.Until(t, "the holder has ended the backup", func() bool { return len(r.BackupObjects()) == 0 })
		}, "scratch limit")

		t.Log("the holder is killed")
		fault(func() { r.signalHolder(syscall.SIGKILL) }, "ended unexpectedly")

		t.Log("systemd's watchdog aborts the holder together with a gateway that hangs")
		fault(func() {
			r.signalHolder(syscall.SIGABRT)
			testenv.Until(t, "the holder has ended the backup", func() bool { return len(r.BackupObjects()) == 0 })
		}, "disk hd")

		t.Log("another program cancels the job")
		fault(func() {
			if r.Libvirt != nil {
				r.Libvirt.Virsh(t, "domjobabort", r.Name)
			} else {
				r.Monitor("job-cancel", qmp.Args{"id": r.source.config.object("job", 1)}, nil)
			}
		}, "backup job ended")

		t.Log("QEMU ends")
		r.write(0, 0, 4096, 1)
		r.during = r.Stop
		r.fails("backup job ended")
		r.round("hda", "hdb")
		r.checkCopies()

		t.Log("the VM starts while its images are read")
		r.Tool("qemu-io", "-c", "write -P 7 0 4k", r.Images[0])
		r.during = r.Start
		r.round("hda")
		r.checkCopies()

		t.Log("it also writes before it has bitmaps")
		r.write(0, 0, 4096, 8)
		r.Stop()
		r.during = func() { r.Start(); r.write(0, 0, 4096, 9); r.write(1, 0, 4096, 9) }
		r.fails("was started")
		r.round("hda", "hdb")
		r.checkNoBackup()
	})
}

//weir:full-only
func TestOtherBackupIsLeftAlone(t *testing.T) {
	withBoth(t, vmtest.Options{}, func(t *testing.T, r *rig) {
		c := r.source.config
		c.Owner = "ffffffff"

		other := &rig{
			VM:     r.VM,
			t:      t,
			copies: map[string][]byte{},
			source: &Source{machine: "web", config: c, pace: oneJob, dir: t.TempDir()},
		}

		r.write(0, 0, 4096, 1)
		other.during = func() {
			r.fails("another program's backup job")
			r.must(r.source.Remove(t.Context()))
		}

		other.round("hda", "hdb")
		r.round("hda", "hdb")
		other.round()
	})
}

// The reservation must hold when another program takes all the remaining space at once.
//
//weir:full-only
func TestScratchDiskFills(t *testing.T) {
	testenv.NeedRoot(t, "mount a small file system")
	r := newRig(t, vmtest.Options{Formats: []string{"raw"}})
	r.must(syscall.Mount("tmpfs", r.Scratch, "tmpfs", 0, "size=80m"))
	t.Cleanup(func() { r.must(syscall.Unmount(r.Scratch, syscall.MNT_DETACH)) })

	r.Stop()
	r.Tool("qemu-io", "-f", "raw", "-c", "write -P 255 0 48M", r.Images[0])
	r.Start()

	filler := filepath.Join(r.Scratch, "filler")
	r.during = func() {
		if err := os.WriteFile(filler, make([]byte, 80<<20), 0o600); err == nil {
			t.Error("the file system did not fill")
		}
		// 32 MiB are reserved, and the backup must end once less than half of that is left.
		for off := int64(0); off < 48<<20; off += clusterBytes {
			if r.write(0, off, 512, 1); off == 24<<20 {
				testenv.Until(t, "the holder has ended the backup", func() bool { return len(r.BackupObjects()) == 1 })
			}
		}
	}

	r.fails("cannot reserve")
	r.must(os.Remove(filler))
	r.checkNoBackup()
	r.round("hda")
	r.checkCopies()
}

// QEMU has one NBD server, and QMP does not say who has started it.
//
//weir:full-only
func TestServerOfInterruptedRound(t *testing.T) {
	r := newRig(t, vmtest.Options{Formats: []string{"raw"}})
	listen := func(path string) error {
		return r.TryMonitor("nbd-server-start", qmp.Args{"addr": qmp.Args{"type": "unix", "data": qmp.Args{"path": path}}}, nil)
	}

	t.Log("a holder was killed just after it had started the server")
	ours := r.source.config.scratchPath("0", socketSuffix)
	r.must(listen(ours))
	r.round("hda")

	t.Log("QEMU was killed at that step, and another tool has started a server since")
	r.must(listen(ours))
	r.Kill()
	r.Start()
	theirs := filepath.Join(virttest.Dir(t), "nbd")
	r.must(listen(theirs))
	r.restartGateway()
	r.fails("NBD server already running")
	r.checkNoBackup()
	r.Monitor("nbd-server-stop", nil, nil) // fails if the round has stopped it
	r.round("hda")
}

// After a migration, another QEMU may be writing to the images.
//
//weir:full-only
func TestImagesOfMigratedVM(t *testing.T) {
	r := newRig(t, vmtest.Options{Formats: []string{"qcow2"}})
	r.round("hda")

	migrate := func() {
		r.Monitor("migrate", qmp.Args{"uri": "exec:cat >/dev/null"}, nil)
		testenv.Until(t, "the VM has migrated", func() bool {
			var state struct{ Status string }
			r.Monitor("query-status", nil, &state)
			return state.Status == "postmigrate"
		})
		r.fails("has migrated")
	}

	migrate()
	r.Monitor("cont", nil, nil)
	r.write(0, 0, 4096, 1)
	r.round()

	t.Log("the migration is remembered after QEMU has ended")
	migrate()
	r.Stop()
	r.restartGateway()
	r.fails("has migrated")
	r.Start()
	r.round("hda")
}
