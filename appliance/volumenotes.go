package appliance

import (
	"slices"

	"github.com/weirstor/weir/intercept/ident"
)

// notedVolume is a volume that a group has or had. The write path knows best; the note answers while that is closed, and says where
// the points of a volume are that was deleted or moved.
type notedVolume struct {
	ID   ident.UUID `json:"id"`
	Name string     `json:"name"`
	Gone bool       `json:"gone,omitempty"`
}

func (v notedVolume) is(name string) bool { return v.Name == name || isUUID(name, v.ID) }

// goneMax is how many former volumes of a group are remembered, beside those with access rules.
const goneMax = 1024

// noteVolumes brings the notes up to date. A full disk must not keep the group from serving, so a failure is only told.
func (g *group) noteVolumes() {
	var now []notedVolume
	seen := make(map[ident.UUID]bool)
	for _, v := range g.path.Volumes() {
		now, seen[v.ID().UUID] = append(now, notedVolume{ID: v.ID().UUID, Name: v.Name()}), true
	}
	before, most := g.record.get().Volumes, len(now)+goneMax
	for _, v := range before {
		if !seen[v.ID] && (len(now) < most || g.shared.access.Rules(v.ID).Revision > 0) {
			now, seen[v.ID] = append(now, notedVolume{v.ID, v.Name, true}), true
		}
	}
	if slices.Equal(now, before) {
		return
	}
	if err := g.record.change(func(f *groupFile) { f.Volumes = now }); err != nil {
		g.proc.log.Warn("the volumes of a group are not noted in its record", "group", g.name, "error", err)
	}
}

// noteRuled gives the only group of a folder without notes all volumes that have access rules: its points may have them.
func (g *groupHome) noteRuled() {
	ruled := g.shared.access.Volumes()
	if len(ruled) == 0 || g.record.get().Volumes != nil {
		return
	}
	err := g.record.change(func(f *groupFile) {
		for _, v := range ruled {
			f.Volumes = append(f.Volumes, notedVolume{v.ID, v.Name, true})
		}
	})
	if err != nil {
		g.proc.log.Warn("the volumes of a group are not noted in its record", "group", g.name, "error", err)
	}
}

// has reports whether the group has a volume, given by name or UUID, by its notes.
func (g *groupHome) has(volume string) bool {
	return slices.ContainsFunc(g.record.get().Volumes, func(v notedVolume) bool { return !v.Gone && v.is(volume) })
}

// had is has, and counts volumes that have left.
func (g *groupHome) had(volume string) bool {
	return slices.ContainsFunc(g.record.get().Volumes, func(v notedVolume) bool { return v.is(volume) })
}
