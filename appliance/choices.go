package appliance

import (
	"encoding/json"
	"maps"

	"github.com/weirstor/weir/intercept/ident"
)

// with returns a copy of m, which others may be reading, that has v under id.
func with[V any](m map[ident.UUID]V, id ident.UUID, v V) map[ident.UUID]V {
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

// forgetChoices drops what was chosen for a volume that is deleted.
func (g *common) forgetChoices(id ident.UUID) error {
	return g.file.change(func(f *gatewayFile) {
		f.Sensitivity, f.Writes, f.Modes = without(f.Sensitivity, id), without(f.Writes, id), without(f.Modes, id)
	})
}

// keptModes keeps in DATA/gateway.json what initiators have set on volumes, and nothing for points.
type keptModes struct {
	file   *record[gatewayFile]
	groups *groupSet
}

// Load implements scsi.Store.
func (k keptModes) Load(id [16]byte) ([]byte, error) { return k.file.get().Modes[id], nil }

// Save implements scsi.Store.
func (k keptModes) Save(id [16]byte, record []byte) error {
	for _, v := range k.groups.volumes() {
		if v.ID().UUID == ident.UUID(id) {
			return k.file.change(func(f *gatewayFile) { f.Modes = with(f.Modes, id, json.RawMessage(record)) })
		}
	}
	return nil
}
