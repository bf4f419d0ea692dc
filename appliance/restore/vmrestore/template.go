package vmrestore

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// mayBeShared reports whether other drives may depend on the image, as long as it is equal to the
// point.
func (d *disk) mayBeShared() bool { return d.readOnly() || d.clone != "" }

// wasUnshared reports whether the Sync that this one continues has found no other user of an image.
// Looking for one reads the headers of all images on the host, which must not prolong the outage of
// a failback.
func (j *job) wasUnshared(d *disk) bool { return j.Guarded && j.since.unshared[d.storage.Source] }

// findClones finds the images that are backing files of other VMs, as that of a template is for its
// linked clones.
func (j *job) findClones(ctx context.Context) error {
	images := map[fileID]*disk{}
	for _, d := range j.disks {
		if d.action != api.RestoreCreate && !j.Missing && !j.Running && !j.wasUnshared(d) {
			images[identify(d.storage.Place())] = d
		}
	}

	if len(images) == 0 {
		return nil
	}

	users, err := j.users(ctx)
	if err != nil {
		return fmt.Errorf("listing the disks of the other VMs: %w", err)
	}

	for _, u := range users {
		if u.domain == j.Domain || u.Format == "raw" {
			continue
		}
		for _, path := range j.chainOf(ctx, u.Storage).Backing {
			if d := images[identify(path)]; d != nil {
				d.clone = u.domain
			}
		}
	}

	return nil
}

// leaveTemplate gives a disk a new image in place of one that differs from the point, and that its
// clones need as it is.
func (j *job) leaveTemplate(ctx context.Context, d *disk, opt Options) error {
	planned := slices.Index(j.Disks, d.describe())
	if d.direct {
		d.replaced = d.storage
	}

	d.closeReader()
	j.session.drop(d.storage.Source)
	d.writer = nil
	d.newSize = d.Volume.GetSize()

	if err := j.planNewFile(ctx, d); err != nil {
		return err
	}

	j.Disks[planned] = d.describe()
	return j.compare(ctx, d, j.nearOf(ctx, d), opt)
}
