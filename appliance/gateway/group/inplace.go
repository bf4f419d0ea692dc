package group

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
)

// InPlace records that a failback has saved the group's unsent writes, and overwrites its volumes.
type InPlace struct {
	Unsent   api.UnsentWrites `json:"unsent,omitzero"`
	Kept     intercept.Origin `json:"kept,omitzero"`      // the last point that has arrived completely
	Released bool             `json:"released,omitempty"` // that point is installed without taking the group in the cluster
}

// KeptPoint returns the last point that a failback has completed in place, or the zero Origin.
func (f Record) KeptPoint() intercept.Origin {
	if f.InPlace == nil {
		return intercept.Origin{}
	}
	return f.InPlace.Kept
}

// ReplacedDir returns the directory to which a failback moves the rest of the outdated group,
// before it deletes it.
func (g *Home) ReplacedDir() string { return g.Dir() + "@replaced" }

// RemoveEmptyBranches deletes the branches of groups that had no volume, such as the first group
// main of a gateway.
func (g *Home) RemoveEmptyBranches() error {
	kept := slices.DeleteFunc(slices.Clone(g.Record.Get().Branches), func(b Branch) bool {
		dir := g.Shared.GroupDir(b.Name)
		return intercept.HasNoVolume(g.Proc.Files.FS(), dir) && g.Proc.Files.RemoveAll(dir) == nil
	})
	return g.Record.Change(func(f *Record) { f.Branches = kept })
}

// VolumeIDs lists the group's volumes according to its record.
func (g *Home) VolumeIDs() (ids []ident.UUID) {
	for _, v := range g.Record.Get().Volumes {
		if !v.Gone {
			ids = append(ids, v.ID)
		}
	}
	return ids
}

// AfterOpening has release called when the group's next opening is about to end. It keeps a guard
// against hosts in force until then.
func (g *Home) AfterOpening(release func()) {
	if earlier := g.afterOpening.Swap(&release); earlier != nil {
		(*earlier)()
	}
}

// EndOpening calls the function that was passed to AfterOpening, if there is one.
func (g *Home) EndOpening() { g.AfterOpening(func() {}) }
