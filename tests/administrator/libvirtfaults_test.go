package administrator

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// This file recovers from two races in libvirt that affect every user of its backup jobs, as "Administer a protected VM" in the
// manual prescribes.

// virshAsQEMUEnds runs a command while the VM's process ends. libvirtd can deadlock if a backup begins at that moment. It is then
// restarted, and the result is empty.
func (w *world) virshAsQEMUEnds(command string, args ...string) (out string) {
	done := make(chan error, 1)
	go func() {
		var err error
		out, err = w.host.TryVirsh(append([]string{command, w.domain.Name}, args...)...)
		done <- err
	}()
	for {
		select {
		case err := <-done:
			w.must(err)
			return out
		case <-time.After(45 * time.Second): // longer than libvirt waits for a job
		}
		log, err := os.ReadFile(filepath.Join(w.host.Dir, "libvirtd.log"))
		w.must(err)
		if bytes.Contains(log, []byte("entering monitor without asking for a nested job")) {
			w.t.Log("  libvirtd has deadlocked; restarting it")
			w.host.Restart(w.t)
			<-done
			w.unclear = true
			testenv.Until(w.t, "libvirt reports the VM as shut off", func() bool {
				return !strings.Contains(w.host.Virsh(w.t, "list", "--name")+"\n", w.domain.Name+"\n")
			})
			return ""
		}
	}
}

// finishBlockJob completes a job that virsh has stopped waiting for, because it took the end of a backup job for the end of its own.
func (w *world) finishBlockJob(pivot bool) {
	testenv.Until(w.t, "the block job has ended", func() bool {
		if pivot {
			_, err := w.host.TryVirsh("blockjob", w.domain.Name, system.name, "--pivot") // refused until the job is ready
			return err == nil
		}
		return w.virsh("blockjob", system.name, "--raw") == ""
	})
}
