package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target/nbd/client"
)

// imageChange follows the changes to an image file.
type imageChange struct {
	path    string
	blocks  map[int64][]byte // the blocks that have ever held data, by offset
	changed []int64          // the offsets of those that the last read found changed, in ascending order
}

func (m *imageChange) bytes() float64 { return float64(len(m.changed) * leaf.BlockSize) }

// read finds the blocks that have changed since the previous call.
func (m *imageChange) read() error {
	f, err := os.Open(m.path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read only

	m.changed = nil

	buf := make([]byte, 1<<20)
	for off := int64(0); ; {
		if off, err = f.Seek(off, unix.SEEK_DATA); errors.Is(err, unix.ENXIO) {
			return nil
		} else if err != nil {
			return err
		}

		off -= off % int64(len(buf))
		if _, err := f.ReadAt(buf, off); err != nil {
			return err
		}

		for block := range slices.Chunk(buf, leaf.BlockSize) {
			if old := m.blocks[off]; !bytes.Equal(old, block) && (old != nil || !leaf.IsZero(block)) {
				m.blocks[off], m.changed = append(old[:0], block...), append(m.changed, off)
			}
			off += leaf.BlockSize
		}
	}
}

// appendTo appends the changed blocks to a file.
func (m *imageChange) appendTo(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, 1<<20)
	for _, off := range m.changed {
		_, _ = w.Write(m.blocks[off]) // Flush reports the error
	}
	return errors.Join(w.Flush(), f.Close())
}

// compressed returns the size of the changed blocks with zstd -3, without their addresses.
func (m *imageChange) compressed(ctx context.Context) (float64, error) {
	var blocks net.Buffers
	for _, off := range m.changed {
		blocks = append(blocks, m.blocks[off])
	}
	cmd := exec.CommandContext(ctx, "zstd", "-3", "-qc")
	cmd.Stdin = &blocks
	out, err := cmd.Output()
	return float64(len(out)), err
}

// patchSize returns the size of the file changes as a patch against the file old. If changes holds
// the blocks of several steps, each step can refer to all earlier ones, and zstd pays nothing for
// each step or for unchanged blocks.
func patchSize(ctx context.Context, old, changes string) (float64, error) {
	// With its default table of long matches, zstd misses most old blocks that it would find at the
	// same offset of a whole image.
	out, err := exec.CommandContext(ctx, "zstd", "-9", "--long=31", "--single-thread", "--zstd=ldmHashLog=26,ldmHashRateLog=4,ldmMinMatch=32",
		"--patch-from="+old, "-qc", changes).Output()
	return float64(len(out)), err
}

// writeToVM writes the changed blocks through QEMU, which tracks them as it would a guest's. The
// disk cannot stay exported, because a round needs QEMU's only NBD server.
func (b *vmBench) writeToVM(ctx context.Context, vm string, m *imageChange) (err error) {
	place := client.Place{Network: "unix", Address: b.path("nbd"), Export: "disk"}
	err = b.monitor(ctx, vm, "nbd-server-start", qmp.Args{"addr": qmp.Args{"type": "unix", "data": qmp.Args{"path": place.Address}}})
	if err == nil {
		err = b.monitor(ctx, vm, "block-export-add", qmp.Args{
			"type":      "nbd",
			"id":        "host",
			"node-name": "disk",
			"writable":  true,
		})
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.monitor(ctx, vm, "nbd-server-stop", nil)) }()

	disk, err := client.Open(ctx, place)
	if err != nil {
		return err
	}
	defer disk.Close()

	var run []byte
	for i, off := range m.changed {
		run = append(run, m.blocks[off]...)
		if end := off + leaf.BlockSize; i+1 == len(m.changed) || m.changed[i+1] != end || len(run) == 1<<20 {
			if err := disk.WriteAt(run, end-int64(len(run)), false); err != nil {
				return err
			}
			run = run[:0]
		}
	}

	return disk.Flush()
}
