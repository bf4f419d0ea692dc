package intercept

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/diskimage"
	"github.com/weirstor/weir/intercept/firstsync"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/shell"
)

// makeBase durably creates the base of a new volume: an empty file, an import or an adopted image.
// If info has no size, it gets the size of the import or image.
func (c *catalog) makeBase(info *checkpoint.Volume, spec *VolumeSpec) (*base, error) {
	path := spec.Adopt
	if spec.Import != nil {
		return c.takeImport(info, spec.Import)
	}
	if path == "" {
		return createBase(c.dir, info.Number, info.ID, info.Size)
	}

	image, err := c.dir.claimImage(info, path)
	if err != nil {
		return nil, err
	}

	m, err := firstTodo(image, info.Size)
	if err != nil {
		image.Close()
		return nil, err
	}

	b, err := c.dir.adopt(info, image, path, leaf.DefaultUnknown)
	if err != nil {
		return nil, err
	}

	if err := c.firstSyncs.add(b, m); err != nil {
		b.close()
		b.remove(c.dir.fs, c.dir.path)
		return nil, err
	}

	return b, nil
}

// inUse makes a vfs.ErrLocked match ErrInUse. Both errors have the same text, so that of ErrInUse
// is left out.
func inUse(locked error) error { return fmt.Errorf("%.0w%w", ErrInUse, locked) }

// claimImage opens an image exclusively and checks that it can be used as a volume.
func (dir *groupDir) claimImage(info *checkpoint.Volume, path string) (vfs.File, error) {
	if rel, err := filepath.Rel(dir.path, path); err == nil && !strings.HasPrefix(rel, "..") {
		return nil, fmt.Errorf("%w: %s is inside the group's directory", ErrImage, path)
	}

	f, err := dir.fs.Claim(path)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return nil, inUse(err)
	case errors.Is(err, vfs.ErrKind), errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("%w: %w", ErrImage, err)
	case err != nil:
		return nil, err
	}

	if err := checkImage(f, info, path); err != nil {
		f.Close()
		return nil, err
	}

	return f, nil
}

// checkImage rejects an image that is not a raw disk or has an unsuitable size, and sets info.Size.
func checkImage(f vfs.File, info *checkpoint.Volume, path string) error {
	size, err := f.Size()
	if err != nil {
		return fmt.Errorf("size of %s: %w", path, err)
	}

	head, tail := make([]byte, diskimage.Sector), make([]byte, diskimage.Sector)
	if err := readFull(f, head, 0); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	if err := readFull(f, tail, max(0, size-diskimage.Sector)); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}

	if format := diskimage.Of(head, tail); format != nil {
		return fmt.Errorf("%w: %s is not a plain disk but %s, and only plain content can be a volume; %s", ErrImage, path, format.Name,
			shell.Step("convert it", format.Command(path)))
	}

	switch {
	case size == 0:
		return fmt.Errorf("%w: %s is empty", ErrImage, path)
	case size%int64(info.BlockSize) != 0:
		return fmt.Errorf("%w: %s has %d bytes, which is not a multiple of the block size, %d; truncate -s %%%d %s corrects that",
			ErrImage, path, size, info.BlockSize, info.BlockSize, path)
	case info.Size != 0 && info.Size != size:
		return fmt.Errorf("%w: %s has %d bytes, but %d were requested; omit the size to use that of the image", ErrImage, path, size, info.Size)
	}

	info.Size = size
	return nil
}

// adopt makes the image the base of a volume. It creates a link to the image and an empty leaf
// table in the group's directory. On failure it closes the image.
func (dir *groupDir) adopt(info *checkpoint.Volume, image vfs.File, path string, absent leaf.Default) (*base, error) {
	raw, leaves := baseNames(dir.path, info.ID)
	b := &base{number: info.Number, id: info.ID, file: image, path: path, hashings: dir.hashings}
	err := rememberDevice(dir.fs, path, deviceName(dir.path, info.ID))
	if err == nil {
		err = dir.fs.Link(path, raw)
	}

	b, err = b.addLeaves(dir.fs, dir.path, raw, leaves, absent, err)
	if err != nil {
		_ = dir.fs.Remove(deviceName(dir.path, info.ID)) // leftover files are removed when the group is next opened
		return nil, fmt.Errorf("base: %w", err)
	}

	return b, nil
}

// firstTodo returns the map of the ranges that the first sync must send, which is the whole image
// except its holes.
func firstTodo(image vfs.File, size int64) (*firstsync.Map, error) {
	m := firstsync.New(size)
	for at := int64(0); at < size; {
		data, hole, err := nextData(image, at, size)
		if err != nil {
			return nil, err
		}
		for off := (at + m.Unit() - 1) / m.Unit() * m.Unit(); off < data && min(off+m.Unit(), size) <= data; off += m.Unit() {
			m.Done(off)
		}
		at = hole
	}

	m.Begin()
	return m, nil
}

// nextData returns the first allocated range of f at or after the offset at. If there is none, both
// results are size.
func nextData(f vfs.File, at, size int64) (data, hole int64, err error) {
	data, err = f.NextData(at)
	if errors.Is(err, io.EOF) || err == nil && data >= size {
		return size, size, nil
	}
	if err == nil {
		hole, err = f.NextHole(data)
	}
	return data, min(hole, size), err
}

// awaitImage seals the current epoch and waits until it has been destaged, so that the adopted
// image holds every write.
func (c *catalog) awaitImage(b *base) error {
	c.burst.waiters.Add(1)
	defer c.burst.waiters.Add(-1)

	ctx, cancel := context.WithTimeout(context.Background(), c.imageWait)
	defer cancel()

	end, err := c.sealer.seal(ctx, "")
	if err != nil {
		return err
	}

	for {
		c.stacks.Lock()
		changed, first := c.stacks.changed, c.stacks.current.Load().layers[0].first
		c.stacks.Unlock()

		if err := c.log.Err(); err != nil {
			return deviceError(err)
		}
		if first > end {
			return nil
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("%w: its image, %s, does not hold everything that was written to it", ErrBusy, b.path)
		}
	}
}

// CompleteImages writes the log to the adopted images, whether or not it is committed, and returns
// the volumes whose images still lack writes. It is for the last moment before Close, when no host
// writes and nothing is replicated. It waits for at most Options.SpaceWait.
//
// Nothing is written ahead of its commit while a named point is unsent, because that could drop the
// point.
func (g *Group) CompleteImages() []*Volume {
	behind := g.imagesBehind()
	if len(behind) == 0 {
		return nil
	}

	g.stacks.Lock()
	unsentName := slices.ContainsFunc(g.stacks.current.Load().layers, func(l *layer) bool {
		return l.name != "" && l.end > g.ledger.committedEnd()
	})
	g.stacks.Unlock()

	if unsentName && g.ledger.replicating.Load() {
		return behind
	}

	g.SetReplication(false)
	_ = g.catalog.awaitImage(behind[0].base) // it waits for the whole log, and the result shows a failure
	return g.imagesBehind()
}

// imagesBehind returns the adopted volumes that have writes in the log which are not destaged.
func (g *Group) imagesBehind() (behind []*Volume) {
	layers := g.stacks.current.Load().layers
	for _, v := range g.Volumes() {
		if v.Image() != "" && slices.ContainsFunc(layers, func(l *layer) bool { return l.volume(v.number) != nil }) {
			behind = append(behind, v)
		}
	}
	return behind
}

// deviceSuffix ends the name of the link that records which block device a volume has adopted. The
// link's target is the device's identity.
const deviceSuffix = ".device"

// byPath is the prefix of the device names that udev keeps stable across reboots.
const byPath = "/dev/disk/by-"

func deviceName(dir string, id ident.VolumeID) string {
	raw, _ := baseNames(dir, id)
	return strings.TrimSuffix(raw, rawSuffix) + deviceSuffix
}

// rememberDevice stores the identity of the block device at path in the link name, because a name
// such as /dev/sdb can refer to another disk after a reboot. It does nothing for a regular file.
// The link becomes durable with the next sync of the directory.
func rememberDevice(fs vfs.FS, path, name string) error {
	id, device, err := fs.Identity(path)
	switch {
	case err != nil || !device:
		return err
	case id == "" && !strings.HasPrefix(path, byPath):
		return fmt.Errorf("%w: %s has no serial number or WWN that would identify it after a restart; give its name in /dev/disk/by-path", ErrImage, path)
	case id == "":
		return nil
	}
	return fs.Link(id, name)
}

// sameDevice returns an error if the device at path is not the one that rememberDevice recorded.
func sameDevice(fs vfs.FS, path, name string) error {
	want, err := fs.LinkedTo(name)
	if err != nil || want == "" {
		return err
	}

	got, _, err := fs.Identity(path)
	if err != nil {
		return err
	}
	if got != want {
		return fmt.Errorf("%s is not the device that the volume has adopted: it is %q, and the adopted one was %q", path, got, want)
	}
	return nil
}
