package site

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// This file handles three races in libvirt that affect every user of its backup jobs, as
// "Administer a protected VM" in the manual prescribes.

// virshAsQEMUEnds runs a command while the VM's process ends. libvirtd can deadlock if a backup
// begins at that moment. It is then restarted, and the result is empty.
func (v *vm) virshAsQEMUEnds(command string, args ...string) (out string) {
	done := make(chan error, 1)
	go func() {
		var err error
		out, err = v.host.TryVirsh(append([]string{command, v.domain.Name}, args...)...)
		done <- err
	}()

	for {
		select {
		case err := <-done:
			v.must(err)
			return out
		case <-time.After(45 * time.Second): // longer than libvirt waits for a job
		}

		log, err := os.ReadFile(filepath.Join(v.host.Dir, "libvirtd.log"))
		v.must(err)

		if bytes.Contains(log, []byte("entering monitor without asking for a nested job")) {
			v.t.Log("  libvirtd has deadlocked; restarting it")
			v.host.Restart(v.t)
			<-done
			v.unclear = true
			testenv.Until(v.t, "libvirt reports the VM as shut off", func() bool {
				return !strings.Contains(v.host.Virsh(v.t, "list", "--name")+"\n", v.domain.Name+"\n")
			})
			return ""
		}
	}
}

// finishBlockJob completes a job that virsh has stopped waiting for, because it took the end of a
// backup job for the end of its own.
func (v *vm) finishBlockJob(pivot bool) {
	testenv.Until(v.t, "the block job has ended", func() bool {
		if pivot {
			_, err := v.host.TryVirsh("blockjob", v.domain.Name, system.name, "--pivot") // refused until the job is ready
			return err == nil
		}
		return v.virsh("blockjob", system.name, "--raw") == ""
	})
}

// resizeRunning pauses the protection if a round is due. A resize just before a backup job makes
// that fail, which can crash libvirtd.
func (v *vm) resizeRunning(disk, size string) {
	if v.racing == nil && v.periodic == 0 {
		v.virsh("blockresize", disk, size)
		return
	}
	v.log("virsh blockresize", disk, size)
	v.must(v.whilePaused(func() error {
		_, err := v.host.TryVirsh("blockresize", v.domain.Name, disk, size)
		return err
	}))
}
