package group

import (
	"maps"

	"github.com/weirstor/weir/intercept/ident"
)

// With returns a copy of m, which others may be reading, that has v under id.
func With[V any](m map[ident.UUID]V, id ident.UUID, v V) map[ident.UUID]V {
	out := make(map[ident.UUID]V, len(m)+1)
	maps.Copy(out, m)
	out[id] = v
	return out
}

// without returns a copy of m that has nothing under id.
func without[V any](m map[ident.UUID]V, id ident.UUID) map[ident.UUID]V {
	out := maps.Clone(m)
	delete(out, id)
	return out
}

// ForgetVolumeSettings drops what was chosen for a volume that is deleted.
func (g *Shared) ForgetVolumeSettings(id ident.UUID) error {
	return g.File.Change(func(f *GatewayFile) {
		f.Sensitivity, f.Writes, f.Modes = without(f.Sensitivity, id), without(f.Writes, id), without(f.Modes, id)
	})
}
