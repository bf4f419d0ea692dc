package vmrestore

import (
	"cmp"
	"context"
	"crypto/cipher"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/platform"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// revertedImage is an image that may differ from a checkpoint.
type revertedImage struct {
	*savedImage
	storage   vm.Storage
	resizable bool
	resize    int64 // the size that it needs, or 0
}

// Rollback returns a guarded domain to one of the checkpoints, and removes the guard. It changes
// nothing unless all images will have their hashes, and it can be repeated after an interruption.
func (u *UndoLog) Rollback(ctx context.Context, t Target, c *Checkpoint) error {
	key, err := logCipher(u.KeyFile)
	if err != nil {
		return err
	}

	images, err := c.doubtfulImages(ctx, t)
	if err != nil {
		return err
	}

	for _, image := range images {
		if err := image.verify(ctx, t, key); err != nil {
			return fmt.Errorf("the VM was left unchanged, because %s cannot be rolled back: %w", image.storage.Place(), err)
		}
	}

	if err := u.Commit(); err != nil {
		return err
	}

	for _, image := range images {
		if err := image.revert(ctx, t, key); err != nil {
			return fmt.Errorf("rolling %s back: %w", image.storage.Place(), err)
		}
	}

	if err := c.revertTPM(key); err != nil {
		return fmt.Errorf("rolling the TPM back: %w", err)
	}
	return t.withLibvirt(ctx, func(l *libvirt.Libvirt) error { return define(l, c.Definition) })
}

// doubtfulImages returns the images of c, except for the files that were not written since.
func (c *Checkpoint) doubtfulImages(ctx context.Context, t Target) (images []*revertedImage, _ error) {
	root, err := virt.ParseXML(c.Definition)
	if err != nil {
		return nil, err
	}

	err = t.withDomain(ctx, func(l *libvirt.Libvirt, now domain) error {
		if now.running() || len(now.guarded) == 0 {
			return fmt.Errorf("%w: VM %s may have run since its blocks were saved", api.ErrConflict, t.Name)
		}
		for _, x := range (domain{root: root}).storageElements() {
			d := &disk{element: x, storage: storageOf(l, x)}
			if saved := c.Images[d.storage.Source]; saved != nil && (!vm.ShowsAllChanges(d.storage.Path) || !saved.unwritten(ctx, d.storage)) {
				images = append(images, &revertedImage{savedImage: saved, storage: d.storage, resizable: d.resizable()})
			}
		}
		return vm.EndDiskServers(l, t.UUID)
	})
	return images, err
}

// unwritten reports whether this host is known to have left an image as it was.
func (s *savedImage) unwritten(ctx context.Context, storage vm.Storage) bool {
	chain, _ := storage.Chain(ctx) // it also lists the files of an image that only libvirt can open
	return len(s.Logs) == 0 && s.Stamp != "" && s.Stamp == stampOf(chain)
}

// verify computes the hash that the image would have after revert.
func (m *revertedImage) verify(ctx context.Context, t Target, key cipher.AEAD) error {
	image, err := t.openImage(ctx, m.storage, vm.Reading, 0)
	if err != nil {
		return err
	}
	defer image.Close()

	if image.size != m.Size && m.resizable {
		m.resize = m.Size
	}

	var state leaf.State
	end := min(m.Size, m.Hashed)
	add := func(off int64, data []byte, saved bool) {
		for block := range slices.Chunk(data[:max(0, min(int64(len(data)), end-off))], leaf.BlockSize) {
			if index := uint64(off / leaf.BlockSize); m.blocks.Contains(index) == saved {
				state = state.Replace(ident.VolumeID{UUID: m.Volume}, index, 0, m.Scheme.Of(int64(index), block))
			}
			off += leaf.BlockSize
		}
	}

	err = m.read(key, func(r target.Range, data []byte) error {
		add(r.Off, data, true)
		return ctx.Err()
	})

	buf := make([]byte, logRangeMax)
	for off := image.DataFrom(0, end); off < end && err == nil; off = image.DataFrom(off+logRangeMax, end) {
		off -= off % leaf.BlockSize
		err = cmp.Or(image.ReadAt(buf, off), ctx.Err())
		add(off, buf, false)
	}

	if err == nil && state != m.State {
		err = fmt.Errorf("%w: another program or host has written to it, or a rollback to the other state was interrupted", api.ErrDiffers)
	}
	return err
}

func (m *revertedImage) revert(ctx context.Context, t Target, key cipher.AEAD) error {
	if m.blocks.IsEmpty() && m.resize == 0 {
		return nil
	}

	image, err := t.openImage(ctx, m.storage, vm.Writing, m.resize)
	if err != nil {
		return err
	}
	defer image.Close()

	err = m.read(key, func(r target.Range, data []byte) error {
		if len(data) == 0 {
			return image.Zero(r.Off, r.Len)
		}
		return cmp.Or(image.WriteAt(data, r.Off), ctx.Err())
	})

	// The blocks that were reverted before an error are flushed too.
	flushErr := image.Flush()
	return cmp.Or(err, flushErr)
}

func (c *Checkpoint) revertTPM(key cipher.AEAD) error {
	if c.TPM == "" {
		return nil
	}

	if len(c.TPMState) == 0 {
		if err := os.Remove(c.TPM); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	}

	state, err := key.Open(nil, nil, c.TPMState, nil)
	if err != nil {
		return err
	}
	return platform.TPM(c.TPM).Write(state)
}

// Retract reverses Release for a VM that is off. If an image may have been written since the
// checkpoint c, the domain stays without the guard, so that the next failback saves its
// differences. c may be nil.
func Retract(ctx context.Context, t Target, c *Checkpoint) (running bool, _ error) {
	err := t.withDomain(ctx, func(l *libvirt.Libvirt, d domain) error {
		if running = d.running(); running || c == nil || d.root == nil || len(d.guarded) > 0 {
			return nil
		}

		for _, x := range d.root.All("devices", "disk") {
			s := storageOf(l, x)
			if saved := c.Images[s.Source]; saved != nil && !saved.unwritten(ctx, s) {
				return nil
			} else if saved != nil {
				setGuard(x, vm.GuardSuffix)
			}
		}

		if err := define(l, d.root.String()); err != nil {
			return err
		}

		after, err := readDomain(l, t.UUID) // an earlier start may have been in progress
		running = after.running()
		return err
	})
	return running, err
}
