package vm

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// legacyBitmap matches the names of the bitmaps of release 0.3.0, which stores them in qcow2
// images. They are never trusted, and they make a revert to an internal snapshot fail. A cloned
// image has those of another owner.
var legacyBitmap = regexp.MustCompile(`^weir-[0-9a-f]{8}-[0-9a-f]{16}-[0-9a-f]{8}$`)

// removeLegacyBitmaps removes the legacy bitmaps from an image that is not in use. changed reports
// that it may have written to it.
func removeLegacyBitmaps(ctx context.Context, path string, stored []storedBitmap) (changed bool, err error) {
	for _, b := range stored {
		if !legacyBitmap.MatchString(b.Name) {
			continue
		}

		if slices.ContainsFunc(stored, storedBitmap.inUse) { // on a shared device, no lock would keep qemu-img from corrupting the image
			err = errors.New("the image is open on another host, or QEMU ended abruptly")
		} else {
			changed = true
			// A write to the image must not be cut short.
			_, err = runTool(context.WithoutCancel(ctx), "qemu-img", "bitmap", "--remove", "-f", "qcow2", path, b.Name)
		}

		if err != nil {
			return changed, fmt.Errorf("a bitmap of Weir 0.3.0 makes reverts to snapshots fail, and cannot be removed: %w; %s", err,
				api.Step("start the VM on this host, or run while it is shut off everywhere", shell.Join("qemu-img", "bitmap", "--remove", path, b.Name)))
		}
	}

	return changed, nil
}

// cleanImages removes the legacy bitmaps from the images of a VM that is shut off, and updates inv.
// It adds a warning for each image that keeps one.
func cleanImages(ctx context.Context, inv *inventory) error {
	for i, d := range inv.Disks {
		changed, err := removeLegacyBitmaps(ctx, d.Image, d.Stored)
		if err != nil {
			inv.Warnings = append(slices.Clip(inv.Warnings), err.Error())
		}
		if !changed {
			continue
		}
		if err := inspectImage(ctx, &inv.Disks[i]); err != nil {
			return err
		}
	}

	return nil
}

// cleanRecordedImages removes the legacy bitmaps from the images that release 0.3.0 has recorded.
// It ignores failures with those that are not among required, because an image that the VM no
// longer has may be in use elsewhere.
func (s *Source) cleanRecordedImages(ctx context.Context, required []disk) error {
	for _, path := range s.state.Images {
		info, err := describeImage(ctx, layer{path, "qcow2"})
		if err != nil {
			continue // it is gone, or no longer a qcow2 image
		}
		_, err = removeLegacyBitmaps(ctx, path, info.Specific.Data.Bitmaps)
		if err != nil && slices.ContainsFunc(required, func(d disk) bool { return d.Image == path }) {
			return err
		}
	}
	return nil
}
