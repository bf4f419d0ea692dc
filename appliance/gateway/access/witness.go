package access

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// saveWitness lists, in the file a.witness, the volumes that have recorded or stale hosts. The file
// is only a second line of defence, so it is not synced, and a failure is ignored. The caller holds
// a.saving.
func (a *attachments) saveWitness(record attachmentsJSON, names map[string]nameRecord) {
	inUse := make(map[string]struct{})
	for name, rec := range names {
		if len(rec.Stale) > 0 {
			inUse[name] = struct{}{}
		}
	}
	for _, hosts := range record.Volumes {
		inUse[hosts[0].Volume] = struct{}{}
	}

	if len(inUse) == 0 {
		_ = os.Remove(a.witness)
		return
	}

	b, err := json.Marshal(inUse)
	if err == nil && os.MkdirAll(filepath.Dir(a.witness), 0o700) == nil {
		_ = os.WriteFile(a.witness, b, 0o600)
	}
}

// closeWitnessedNames is for a data directory without a record, which may be lost or not mounted.
func (a *attachments) closeWitnessedNames() {
	var inUse map[string]struct{}
	if b, err := os.ReadFile(a.witness); err == nil && json.Unmarshal(b, &inUse) == nil {
		a.closeNamesLocked(AnyComputer, slices.Collect(maps.Keys(inUse)))
	}
}
