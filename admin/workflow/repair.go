package workflow

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/partial"
)

// VolumeRepairer repairs volumes and the provider's store.
type VolumeRepairer interface {
	RepairVolume(ctx context.Context, volume string, report func(api.Progress)) (api.VolumeRepair, error)
	Scrub(ctx context.Context, rate int64, report func(api.Progress)) (api.ScrubResult, error)
}

// RepairVolumes repairs the volumes that differ between the gateway and the provider. Damage in the
// provider's store is left to a scrub, which also repairs it in earlier points.
func (v *Verification) RepairVolumes(ctx context.Context, d VolumeRepairer, report func(api.Progress)) error {
	if slices.ContainsFunc(v.Volumes, func(x api.VerifyVolume) bool { return slices.Contains(x.Damaged, "provider") }) {
		if _, err := d.Scrub(ctx, 0, report); err != nil {
			return err
		}
	}

	var errs []error
	for _, x := range v.Volumes {
		if x.Equal {
			continue
		}
		r, err := d.RepairVolume(ctx, x.Volume, report)
		if err != nil {
			errs = append(errs, fmt.Errorf("repairing volume %s: %w", x.Volume, err))
			continue
		}
		v.VolumeRepairs = append(v.VolumeRepairs, r)
	}

	return partial.Join(errs...)
}

// volumeEqual reports whether a volume is equal on both sides after the repairs.
func (v *Verification) volumeEqual(x api.VerifyVolume) bool {
	return x.Equal || slices.ContainsFunc(v.VolumeRepairs, func(r api.VolumeRepair) bool { return r.After.Volume == x.Volume && r.After.Equal })
}
