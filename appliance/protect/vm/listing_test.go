package vm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/testenv"
)

// listDuring runs a virsh command, and lists the VM's nodes as fast as possible from when the
// command has created file until it ends. libvirt may hold back an earlier query for the whole
// command. The result is whether a query was refused because of libvirt's job.
func (r *rig) listDuring(file string, command ...string) (refused bool) {
	r.t.Helper()
	h, err := connect(r.t.Context(), r.source.config)
	r.must(err)
	defer h.close()

	result := make(chan error, 1)
	go func() {
		_, err := r.Libvirt.TryVirsh(command...)
		result <- err
	}()

	for len(result) == 0 {
		if _, err := os.Stat(file); err != nil {
			time.Sleep(time.Millisecond)
			continue
		}

		if _, err := blockNodes(r.t.Context(), h); errors.Is(err, errBusy) {
			refused = refused || strings.Contains(err.Error(), "beginning a backup")
		} else if err != nil {
			r.must(errors.Join(err, <-result))
		}
	}

	r.must(<-result)
	return refused
}

// libvirt lets queries through while a snapshot with memory creates its overlays, and while a backup
// creates its scratch files. Listing the nodes at that time crashes QEMU 7.2.
//
//weir:full-only
func TestCreatedImagesDoNotCrashQEMU(t *testing.T) {
	const wantRefused, attemptsMax = 5, 50

	for name, operation := range map[string]func(r *rig, file string) (refused bool){
		"snapshot with memory": func(r *rig, file string) bool {
			return r.listDuring(file, "snapshot-create-as", r.Name, filepath.Base(file), "--memspec", file, "--no-metadata")
		},
		"backup": func(r *rig, file string) bool {
			const backup = `<domainbackup mode="pull"><server transport="unix" socket="%[1]s.nbd"/><disks>
				<disk name="hda" type="file"><scratch file="%[1]s"/></disk>
				<disk name="hdb" type="file"><scratch file="%[1]s.b"/></disk></disks></domainbackup>`
			r.must(os.WriteFile(file+".xml", fmt.Appendf(nil, backup, file), 0o644))

			refused := r.listDuring(file, "backup-begin", r.Name, file+".xml")
			r.Libvirt.Virsh(r.t, "domjobabort", r.Name)
			testenv.Until(r.t, "the backup has ended", func() bool {
				return strings.Contains(r.Libvirt.Virsh(r.t, "domjobinfo", r.Name), "None")
			})
			return refused
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"qcow2", "qcow2"}})
			r.round("hda", "hdb")

			for attempt, refused := 0, 0; refused < wantRefused; attempt++ {
				if attempt == attemptsMax {
					t.Fatalf("a query was refused during only %d of %d operations", refused, attempt)
				}
				if operation(r, filepath.Join(r.Scratch, fmt.Sprint("other", attempt))) {
					refused++
				}
			}
		})
	}
}

// Without libvirt, only the create job itself shows that an image is being created.
//
//weir:full-only
func TestNodesAreNotListedDuringACreateJob(t *testing.T) {
	r := newRig(t, vmtest.Options{Formats: []string{"qcow2"}})
	r.round("hda")

	r.Monitor("blockdev-add", qmp.Args{"driver": "null-co", "node-name": "slow", "latency-ns": time.Hour.Nanoseconds()}, nil)
	r.Monitor("blockdev-create", qmp.Args{"job-id": "overlay", "options": qmp.Args{"driver": "qcow2", "file": "slow", "size": 1 << 20}}, nil)

	err := withHypervisor(t.Context(), r.source.config, func(ctx context.Context, h hypervisor) error {
		_, err := blockNodes(ctx, h)
		return err
	})
	if !errors.Is(err, errBusy) {
		t.Errorf("listing the nodes returned %v", err)
	}
	r.Kill() // the job cannot be canceled
}

// No check can rule out that another program begins a job just before a listing, so a round lists
// the nodes only during its own backup. That must also remove the bitmaps below a new snapshot.
//
//weir:extra
func TestRoundListsNodesOnlyDuringItsBackup(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"qcow2"}})
	var listings atomic.Int64
	checkListing := func() {
		listings.Add(1)
		if jobs, err := r.Libvirt.TryVirsh("qemu-monitor-command", r.Name, "query-jobs"); !strings.Contains(jobs, `"backup"`) {
			t.Errorf("the nodes are listed with the jobs %s, %v", jobs, err)
		}
	}

	socket := filepath.Join(r.Libvirt.Dir, "proxy")
	listener, err := net.Listen("unix", socket)
	r.must(err)
	defer listener.Close()

	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			daemon, err := net.Dial("unix", filepath.Join(r.Libvirt.Dir, "libvirt", "libvirt-sock"))
			if err != nil {
				client.Close()
				continue
			}

			go func() { defer client.Close(); io.Copy(client, daemon) }()
			go func() {
				defer daemon.Close()
				io.Copy(hookedWriter{daemon, "query-named-block-nodes", checkListing}, client)
			}()
		}
	}()

	direct := r.source.config.Libvirt
	r.source.config.Libvirt = "qemu+unix:///session?socket=" + socket
	defer func() { r.source.config.Libvirt = direct }()

	r.round("hda")
	r.Libvirt.Virsh(t, "snapshot-create-as", r.Name, "overlay", "--disk-only", "--no-metadata")
	r.round("hda")

	var nodes []blockNode
	r.Monitor("query-named-block-nodes", qmp.Args{"flat": true}, &nodes)
	tracked := slices.DeleteFunc(nodes, func(n blockNode) bool { return len(n.Bitmaps) == 0 })
	if listings.Load() == 0 || len(tracked) != 1 {
		t.Errorf("after %d listings, these nodes have bitmaps: %+v", listings.Load(), tracked)
	}
}
