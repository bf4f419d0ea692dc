package vm

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/nbd/client"
)

// inspectImages completes the inventory of a VM that is shut off.
func inspectImages(ctx context.Context, inv *inventory) error {
	inv.Disks = slices.Clone(inv.Disks)
	for i := range inv.Disks {
		if err := inspectImage(ctx, &inv.Disks[i]); err != nil {
			return fmt.Errorf("the VM is shut off, and its disk %s cannot be read: %w; the last recovery point is kept, and rounds resume when the VM runs", inv.Disks[i].Name, err)
		}
	}
	if inv.NVRAM == nil {
		return nil
	}
	nvram := *inv.NVRAM
	switch err := inspectImage(ctx, &nvram); {
	case errors.Is(err, os.ErrNotExist): // libvirt creates it at the first start
		inv.NVRAM = nil
	case err != nil:
		return fmt.Errorf("the VM is shut off, and its UEFI variables cannot be read: %w", err)
	default:
		inv.NVRAM = &nvram
	}
	return nil
}

// serveImage runs f while qemu-nbd serves an image read-only. It takes no lock, which would keep the VM from starting.
func serveImage(ctx context.Context, d disk, f func(client.Place) error) error {
	dir, err := os.MkdirTemp("", "weir-vm-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	place := client.Place{Network: "unix", Address: filepath.Join(dir, "nbd")}
	file := map[string]string{"driver": "file", "filename": d.Image}
	if st, err := os.Stat(d.Image); err == nil && st.Mode().Type() == os.ModeDevice {
		file["driver"] = "host_device"
		file["cache.direct"] = "on" // the page cache would hide the writes of another host
	}
	image, err := json.Marshal(map[string]any{"driver": d.Format, "force-share": true, "file": file})
	if err != nil {
		return err
	}
	args := []string{"--read-only", "--shared=3", "--socket=" + place.Address}
	serving, stop := context.WithCancelCause(ctx)
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_, err := runTool(serving, "qemu-nbd", append(args, "json:"+string(image))...)
		stop(err)
	}()
	defer func() {
		stop(nil)
		<-exited
	}()
	// qemu-nbd exits when its last client has left. This connection keeps it running.
	for {
		if first, err := client.Open(serving, place); err == nil {
			defer first.Close()
			return f(place)
		}
		if backoff.Sleep(serving, pollInterval) != nil {
			return fmt.Errorf("reading %s: %w", d.Image, context.Cause(serving))
		}
	}
}

// runTool runs one of QEMU's tools and returns its output.
func runTool(ctx context.Context, tool string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, tool, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // out of reach of the terminal's signals
	if ctx.Done() != nil {
		// A tool that may be cancelled must not outlive this process. qemu-nbd would wait for its first client forever.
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
