package vm

import (
	"path/filepath"

	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/target/ranges"
)

// storedBaseline is an entry of restored.json, which docs/dev/formats/vm.md specifies. Without that
// file, a restart before the first round after a restore would lead to a full read, which takes any
// remaining damage for the VM's own writes.
type storedBaseline struct {
	Round   string     `json:"round"`
	Stamp   string     `json:"stamp"`
	Changed [][2]int64 `json:"changed,omitempty"` // offsets and lengths
}

func (s *Source) baselinesFile() recordfile.File {
	return recordfile.File(filepath.Join(s.dir, "restored.json"))
}

func (s *Source) storeBaselines(all map[string]baseline) error {
	if s.dir == "" {
		return nil
	}

	stored := map[string]storedBaseline{}
	for disk, b := range all {
		entry := storedBaseline{Round: b.round, Stamp: b.stamp}
		for _, r := range b.changed {
			entry.Changed = append(entry.Changed, [2]int64{r.Off, r.Len})
		}
		stored[disk] = entry
	}

	return s.baselinesFile().Write(s.files, baselinesRecord{stored})
}

type baselinesRecord struct {
	Disks map[string]storedBaseline `json:"disks"`
}

// restoredBaselines returns the baselines of NoteWritten by disk, including those of an earlier
// process.
func (s *Source) restoredBaselines() map[string]baseline {
	if s.restored.Load() == nil {
		s.restored.CompareAndSwap(nil, new(s.loadBaselines()))
	}
	return *s.restored.Load()
}

// loadBaselines returns nil for a missing or damaged file, so that the disks are read in full.
func (s *Source) loadBaselines() map[string]baseline {
	if s.dir == "" {
		return nil
	}

	var stored baselinesRecord
	if object, err := s.baselinesFile().Read(); err != nil || s.baselinesFile().Decode(object, &stored) != nil {
		return nil
	}

	all := map[string]baseline{}
	for disk, entry := range stored.Disks {
		var changed ranges.Set
		for _, r := range entry.Changed {
			changed.Add(r[0], r[1])
		}
		all[disk] = baseline{round: entry.Round, stamp: entry.Stamp, changed: changed, restored: true}
	}

	return all
}

// dropBaselines removes the baselines once a later round is sealed.
func (s *Source) dropBaselines() {
	if len(s.restoredBaselines()) > 0 {
		s.restored.Store(new(map[string]baseline))
		_ = s.baselinesFile().Remove(s.files) // no copy descends from its rounds any more
	}
}
