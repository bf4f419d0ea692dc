package store

import (
	"errors"
	"maps"
	"slices"

	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// keyCheckPacks is the number of newest store packs that MissingKey examines.
const keyCheckPacks = 16

// MissingKey returns a keys.ErrKey if one of the newest store packs is encrypted with a key that the ring does not have.
func (s *Store) MissingKey() error {
	newest := slices.Sorted(maps.Keys(s.Packs.Packs()))
	for _, no := range newest[max(0, len(newest)-keyCheckPacks):] {
		err := s.Packs.Scan(no, func(storepack.Ref, uint8, []byte) error { return nil })
		if errors.Is(err, keys.ErrKey) {
			return err
		}
	}
	return nil
}
