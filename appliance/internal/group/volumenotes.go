package group

import (
	"slices"

	"github.com/weirstor/weir/intercept/ident"
)

// RecordedVolume is a volume that a group has or had. The write path knows best; the note answers while that is closed, and says where
// the points of a volume are that was deleted or moved.
type RecordedVolume struct {
	ID   ident.UUID `json:"id"`
	Name string     `json:"name"`
	Gone bool       `json:"gone,omitempty"`
}

func (v RecordedVolume) is(name string) bool { return v.Name == name || isUUID(name, v.ID) }

// goneMax is how many former volumes of a group are remembered, beside those with access rules.
const goneMax = 1024

// RecordVolumes brings the notes up to date. A full disk must not keep the group from serving, so a failure is only told.
func (g *Group) RecordVolumes() {
	var now []RecordedVolume
	seen := make(map[ident.UUID]bool)
	for _, v := range g.Path.Volumes() {
		now, seen[v.ID().UUID] = append(now, RecordedVolume{ID: v.ID().UUID, Name: v.Name()}), true
	}
	before, most := g.Record.Get().Volumes, len(now)+goneMax
	for _, v := range before {
		if !seen[v.ID] && (len(now) < most || g.Shared.Access.Rules(v.ID).Revision > 0) {
			now, seen[v.ID] = append(now, RecordedVolume{v.ID, v.Name, true}), true
		}
	}
	if slices.Equal(now, before) {
		return
	}
	if err := g.Record.Change(func(f *Record) { f.Volumes = now }); err != nil {
		g.Proc.Log.Warn("the volumes of a group are not noted in its record", "group", g.Name, "error", err)
	}
}

// RecordRuledVolumes gives the only group of a folder without notes all volumes that have access rules: its points may have them.
func (g *Home) RecordRuledVolumes() {
	ruled := g.Shared.Access.Volumes()
	if len(ruled) == 0 || g.Record.Get().Volumes != nil {
		return
	}
	err := g.Record.Change(func(f *Record) {
		for _, v := range ruled {
			f.Volumes = append(f.Volumes, RecordedVolume{v.ID, v.Name, true})
		}
	})
	if err != nil {
		g.Proc.Log.Warn("the volumes of a group are not noted in its record", "group", g.Name, "error", err)
	}
}

// Has reports whether the group has a volume, given by name or UUID, by its notes.
func (g *Home) Has(volume string) bool {
	return slices.ContainsFunc(g.Record.Get().Volumes, func(v RecordedVolume) bool { return !v.Gone && v.is(volume) })
}

// Had is has, and counts volumes that have left.
func (g *Home) Had(volume string) bool {
	return slices.ContainsFunc(g.Record.Get().Volumes, func(v RecordedVolume) bool { return v.is(volume) })
}
