package points

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/appliance/transfer/filetree"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/target/ranges"
	"github.com/weirstor/weir/target/shell"
)

// findImage returns the logical volume that name stands for, or nil.
func (d *guestVolume) findImage(files *origin.Files, name string) (*layout.Image, error) {
	image, err := files.Image(name)
	if errors.Is(err, origin.ErrUnreadable) {
		serve := shell.Join("weir", "snapshot", "serve", d.reference, "--all-volumes", "--writable", "--name", "files")
		return nil, api.Advise(api.Unsupported(fmt.Errorf("logical volume %q %w", name, err)), "%s",
			api.Step("To read it with LVM, serve a clone, and attach that to a host that does not use the original", serve))
	}
	return image, d.explain("get", name, err)
}

// archiveImage writes an archive that has a logical volume as one sparse file.
func (s *Reader) archiveImage(ctx context.Context, d *guestVolume, image *layout.Image, begin func(name string) io.Writer) error {
	// This comes first, so that the list of ranges tells the read-ahead where the holes are.
	for _, disk := range d.disks() {
		defer s.useLocalContent(disk, d.info)()
	}

	data, err := d.dataRanges(ctx, image)
	if err != nil {
		return err
	}

	name := path.Base(image.Name)
	if name == "." || name == ".." || name == "/" { // LVM does not allow these names, but the metadata is untrusted
		name = "image"
	}

	out := filetree.NewWriter(begin(name))

	entry := filetree.Entry{
		Path:     name,
		Type:     filetree.File,
		Mode:     0o600,
		Modified: time.Now(),
		Size:     image.Size(),
		Data:     data,
	}

	if err := out.Add(entry, image); err != nil {
		return err
	}
	return out.Close()
}

// dataRanges returns the parts of an image that may differ from zero, without reading its content.
func (d *guestVolume) dataRanges(ctx context.Context, image *layout.Image) (data ranges.Set, _ error) {
	for _, run := range image.OnVolume() {
		disk, start := d.diskAt(run.Off)
		for done := int64(0); done < run.Len; done += rangesStep {
			if err := ctx.Err(); err != nil {
				return nil, err
			}

			list, err := pointContent{Device: disk}.DataRanges(start+done, min(run.Len-done, rangesStep))
			if err != nil {
				return nil, err
			}

			for _, r := range list {
				data.Add(run.File+r.Off-start, r.Len)
			}

			if len(data) >= fs.MaxRuns { // a client accepts no more ranges
				data = data.Coarsen(fs.MaxRuns / 2)
			}
		}
	}

	return data, nil
}

// diskAt converts an offset that counts through all disks to a disk and an offset within it.
func (d *guestVolume) diskAt(off int64) (*pointdev.Device, int64) {
	disks := d.disks()
	for len(disks) > 1 && off >= disks[0].Size() {
		off -= disks[0].Size()
		disks = disks[1:]
	}
	return disks[0], off
}
