package access

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
)

// saveOutsideCopy updates the file at a.outside. It is only a second line of defence, so it is not
// synced, and a failure is ignored. The caller holds a.saving.
func (a *attachments) saveOutsideCopy(record attachmentsJSON, names map[string]nameRecord) {
	lists := make(map[string]HostList)
	for name, rec := range names {
		lists[name] = HostList{nameRecord: rec}
	}

	for _, hosts := range record.Volumes {
		for _, x := range hosts {
			list := lists[x.Volume]
			list.Attached = slices.Compact(append(list.Attached, x.hostKey))
			lists[x.Volume] = list
		}
	}

	if len(lists) == 0 {
		_ = os.Remove(a.outside)
		return
	}

	b, err := json.Marshal(lists)
	if err == nil && os.MkdirAll(filepath.Dir(a.outside), 0o700) == nil {
		_ = os.WriteFile(a.outside, b, 0o600)
	}
}

// loadOutsideCopy makes the hosts of a data directory that is lost, or not mounted, stale.
func (a *attachments) loadOutsideCopy() {
	var lists map[string]HostList
	b, err := os.ReadFile(a.outside)
	if err != nil || json.Unmarshal(b, &lists) != nil {
		return
	}
	for name, list := range lists {
		a.inheritLocked(ident.UUID{}, name, list, Predecessor{History: Restored, Complete: true}, "")
	}
}
