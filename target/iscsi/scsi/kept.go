package scsi

import (
	"encoding/json"
	"fmt"
)

// keptModes holds the mode page settings that survive a restart. An initiator that has disabled the
// write cache stops flushing, and does not check the setting again after a brief outage of the
// target or a reset of the unit.
type keptModes struct {
	Cache bool `json:"write_cache"` // WCE
}

// keepModesLocked saves the persistent settings in list, which holds the pages of a MODE SELECT.
// After an error nothing has changed.
func (u *Unit) keepModesLocked(list []byte) error {
	next := keptModes{u.modes.cache.Load()}
	for ; len(list) > 0; list = list[2+int(list[1]):] {
		if list[0]&0x3f == pageCaching {
			next.Cache = list[2]&0x04 != 0
		}
	}

	if u.id.Modes == nil || next.Cache == u.modes.cache.Load() {
		return nil
	}

	record, err := json.Marshal(next)
	if err == nil {
		err = u.id.Modes.Save(u.id.ID, record)
	}
	if err != nil {
		return fmt.Errorf("keeping mode pages: %w", err)
	}
	return nil
}

func (u *Unit) loadModes() error {
	if u.id.Modes == nil {
		return nil
	}

	record, err := u.id.Modes.Load(u.id.ID)
	if err != nil || record == nil {
		return err
	}

	var kept keptModes
	if err := json.Unmarshal(record, &kept); err != nil {
		return fmt.Errorf("reading kept mode pages: %w", err)
	}

	u.modes.cache.Store(kept.Cache)
	return nil
}
