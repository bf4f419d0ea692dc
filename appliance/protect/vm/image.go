package vm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/weirstor/weir/appliance/machine/qemunbd"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/target/nbd/client"
)

// inspectImages completes the inventory of a VM that is shut off. With protect.ErrParked, it has
// inspected all other disks.
func inspectImages(ctx context.Context, c Config, inv *inventory) error {
	inv.Disks = slices.Clone(inv.Disks)
	var parked error
	for i := range inv.Disks {
		if err := inspectStopped(ctx, c, &inv.Disks[i]); errors.Is(err, protect.ErrParked) {
			parked = fmt.Errorf("the VM is shut off, and its disk %s is not read: %w", inv.Disks[i].Name, err)
		} else if err != nil {
			return fmt.Errorf("the VM is shut off, and its disk %s cannot be read: %w; the last recovery point is kept, and rounds resume when the VM runs", inv.Disks[i].Name, err)
		}
	}

	if inv.NVRAM == nil {
		return parked
	}

	nvram := *inv.NVRAM
	switch err := inspectStopped(ctx, c, &nvram); {
	case errors.Is(err, os.ErrNotExist): // libvirt creates it at the first start
		inv.NVRAM = nil
	case err != nil:
		return fmt.Errorf("the VM is shut off, and its UEFI variables cannot be read: %w", err)
	default:
		inv.NVRAM = &nvram
	}

	return parked
}

// serveImage runs f while qemu-nbd serves an image read-only. It takes no lock, which would keep
// the VM from starting. A disk that has a DiskServer is read from that.
func serveImage(ctx context.Context, d disk, f func(client.Place) error) error {
	if d.Socket != "" {
		return f(serverPlace(d.Socket))
	}

	var place client.Place
	var first *client.Client // keeps qemu-nbd running between the connections of f
	stop, err := qemunbd.Start(ctx, qemunbd.Options{
		Image: map[string]any{"driver": d.Format, "force-share": true, "file": qemunbd.File(d.Image, true)},
		Connect: func(ctx context.Context, p client.Place) (err error) {
			place = p
			first, err = client.Open(ctx, p)
			return err
		},
	})
	if err != nil {
		return fmt.Errorf("reading %s: %w", d.Image, err)
	}
	defer stop()
	defer first.Close()
	return f(place)
}

// runTool runs one of QEMU's tools and returns its output.
func runTool(ctx context.Context, tool string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, tool, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // out of reach of the terminal's signals

	if ctx.Done() != nil {
		// A tool that may be cancelled must not outlive this process.
		cmd.SysProcAttr.Pdeathsig = syscall.SIGKILL
		runtime.LockOSThread() // the signal is sent when the starting thread ends
		defer runtime.UnlockOSThread()
	}

	var stderr bytes.Buffer
	cmd.Stderr = &stderr

	out, err := cmd.Output()
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return nil, fmt.Errorf("%s is missing; install the package qemu-utils", tool)
	case err != nil && stderr.Len() > 0:
		return nil, errors.New(strings.Join(strings.Fields(stderr.String()), " "))
	case err != nil:
		return nil, fmt.Errorf("%s: %w", tool, err)
	}

	return out, nil
}
