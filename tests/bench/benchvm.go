package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/tests/harness"
)

// rareComparison is a period for --compare-every that keeps the rotating comparison out of a
// measurement.
const rareComparison = "8000h"

// vmBench holds the VMs, daemons and file systems of one measurement.
type vmBench struct {
	options
	dir     string
	cleanup []func() error
}

// withVMBench runs f, and then removes everything that it has started.
func withVMBench(o options, f func(*vmBench) error) (err error) {
	b := &vmBench{options: o}
	if b.dir, err = os.MkdirTemp("", "weir-bench-"); err != nil {
		return err
	}
	defer func() {
		for _, undo := range slices.Backward(b.cleanup) {
			err = errors.Join(err, undo())
		}
		err = errors.Join(err, os.RemoveAll(b.dir))
	}()

	if err := os.Chmod(b.dir, 0o755); err != nil { // for the database's user
		return err
	}
	return f(b)
}

func (b *vmBench) path(name string) string { return filepath.Join(b.dir, name) }

// startVM starts a paused VM with an empty disk, and returns its process ID.
func (b *vmBench) startVM(ctx context.Context, name, size string) (int, error) {
	image := b.path(name + ".qcow2")
	if _, err := harness.Run(ctx, "qemu-img", "create", "-f", "qcow2", image, size); err != nil {
		return 0, err
	}

	cmd := exec.Command("qemu-system-x86_64", "-S", "-nodefaults", "-display", "none", "-m", "16", "-qmp", "unix:"+b.path(name+".qmp")+",server=on,wait=off",
		"-blockdev", "driver=qcow2,node-name=disk,file.driver=file,file.filename="+image, "-device", "virtio-blk-pci,id=vda,drive=disk,share-rw=on")
	if err := cmd.Start(); err != nil {
		return 0, err
	}

	b.cleanup = append(b.cleanup, func() error { return errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()) })
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	for {
		if err := b.monitor(ctx, name, "query-status", nil); err == nil || backoff.Sleep(ctx, 50*time.Millisecond) != nil {
			return cmd.Process.Pid, err
		}
	}
}

func (b *vmBench) monitor(ctx context.Context, vm, command string, args qmp.Args) error {
	conn, err := qmp.Dial(ctx, b.path(vm+".qmp"))
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.Run(ctx, command, args, nil)
}

// mount creates a file system at the start of a file, and mounts it at the directory mnt.
func (b *vmBench) mount(ctx context.Context, file, size string) error {
	if _, err := harness.Run(ctx, "mkfs.ext4", "-qF", "-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0", file, size); err != nil {
		return err
	}
	if _, err := harness.Run(ctx, "mount", "-o", "loop,X-mount.mkdir", file, b.path("mnt")); err != nil {
		return err
	}
	b.cleanup = append(b.cleanup, func() error {
		_, err := harness.Run(context.WithoutCancel(ctx), "umount", b.path("mnt"))
		return err
	})
	return nil
}

// up starts a gateway and a node with the given data directory.
func (b *vmBench) up(ctx context.Context, data string) (*harness.Daemon, error) {
	d, err := harness.Spec{
		Binary: b.binary,
		Data:   b.path(data),
		Log:    b.path(data + ".log"),
		Args:   []string{"up", "--nbd", "127.0.0.1:0", "--iscsi", "off", "--admin", "127.0.0.1:0"},
	}.Start(ctx)
	if err == nil {
		b.cleanup = append(b.cleanup, d.Stop)
	}
	return d, err
}

// protect protects a VM, and waits for its first copy.
func (b *vmBench) protect(ctx context.Context, d *harness.Daemon, vm string, flags ...string) error {
	_, err := harness.Run(ctx, append([]string{d.Binary, "protect", "vm", vm, "--qmp", b.path(vm + ".qmp"), "--scratch", b.dir, "--data", d.Data}, flags...)...)
	for err == nil {
		var p api.Protection
		if p, err = client.Do(ctx, d.Client, calls.GetProtection, calls.OfMachine{Machine: vm}); err != nil || p.Point != nil {
			break
		}
		if p.State == api.ProtectionFailing {
			return errors.New(p.Reason)
		}
		err = backoff.Sleep(ctx, 500*time.Millisecond)
	}

	return err
}
