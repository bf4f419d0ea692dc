package index

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
)

// AddLeafKey durably records a key with which leaves are about to be stored, and raises the version
// of the format. The record is never removed, because a frame can outlive all points that have its
// key.
func (d *DB) AddLeafKey(key leaf.Key) error {
	if err := d.Volumes.raiseFormat(versionKeyed); err != nil {
		return err
	}

	// Pebble prints keys in its messages, so the secret is in the value.
	name := binary.BigEndian.AppendUint64([]byte{keyLeafKey}, key.Fingerprint())
	if err := d.db.Set(name, key.Bytes(), pebble.Sync); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return d.checkNotLost()
}

// LeafKeys returns the keys that AddLeafKey has recorded.
func (d *DB) LeafKeys() (keys leaf.Keys, err error) {
	err = d.scan([]byte{keyLeafKey}, func(_, v []byte) error {
		key, err := leaf.KeyOf(v)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		keys = append(keys, key)
		return nil
	})
	return keys, err
}

// addLeafKey records the key of a point, even if the point is then left out.
func (r *rebuild) addLeafKey(p *Point) error {
	commit, err := chain.DecodeCommit(p.Commit)
	if err != nil {
		return nil // verifyPoints reports the point
	}

	key := commit.Key()
	if key.IsZero() || r.leafKeys[key] {
		return nil
	}
	r.leafKeys[key] = true
	return r.d.AddLeafKey(key)
}
