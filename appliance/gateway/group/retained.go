package group

import (
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
)

// RetainedVolume is a deleted volume that recovery points may still contain. If its record is lost,
// only the retention rule deletes those points.
type RetainedVolume struct {
	ID      ident.VolumeID `json:"id"`
	Name    string         `json:"name"`
	Size    int64          `json:"size"`
	Deleted time.Time      `json:"deleted"`

	// The remaining fields are zero until the points have been counted.
	Since     time.Time `json:"since,omitzero"` // start of the points' lifetime: the first count, by the later of the two sites' clocks
	Points    int       `json:"points,omitempty"`
	Snapshots int       `json:"snapshots,omitempty"`
	Expires   time.Time `json:"expires,omitzero"`
}

// RecordDeletion durably records that an operator has deleted v. It replaces the record of an
// earlier deletion of the same volume, which a revert has undone.
func (g *Group) RecordDeletion(v *intercept.Volume) error {
	return g.Record.Change(func(f *Record) {
		f.Retained = slices.DeleteFunc(slices.Clone(f.Retained), func(r RetainedVolume) bool { return r.ID.SameLineage(v.ID()) })
		f.Retained = append(f.Retained, RetainedVolume{
			ID:      v.ID(),
			Name:    v.Name(),
			Size:    v.Size(),
			Deleted: g.Proc.Clock.Now().UTC(),
		})
		f.Retained = f.Retained[max(0, len(f.Retained)-goneMax):]
	})
}

func (g *Group) describeDeletedVolumes() (out []api.DeletedVolume) {
	for _, r := range g.Record.Get().Retained {
		if r.Points > 0 {
			out = append(out, api.DeletedVolume{
				Name:      r.Name,
				ID:        r.ID.String(),
				Size:      r.Size,
				Deleted:   r.Deleted,
				Points:    r.Points,
				Snapshots: r.Snapshots,
				Expires:   r.Expires,
			})
		}
	}

	return out
}
