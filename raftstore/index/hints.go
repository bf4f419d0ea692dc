package index

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/leaf"
)

const (
	hintSample = 8 // a leaf gets a hint if it is a multiple of this
	hintSweep  = 4 // hints that are checked for each one that is added
)

// Hints maps a sample of the leaves of one deduplication domain to packs that have a block with
// that leaf. A hint may be missing or wrong. Hints keeps no state in memory.
type Hints struct {
	d    *DB
	salt uint64
}

// Hints returns the hints of the domain with the given name.
func (d *DB) Hints(domain string) Hints {
	sum := sha256.Sum256([]byte(domain))
	return Hints{d: d, salt: binary.BigEndian.Uint64(sum[:])}
}

func (h Hints) key(l leaf.Leaf) []byte {
	return binary.BigEndian.AppendUint64([]byte{keyHint}, uint64(l)^h.salt)
}

// Find returns the pack that may have a block with the leaf l, or 0.
func (h Hints) Find(l leaf.Leaf) (uint32, error) {
	if l%hintSample != 0 {
		return 0, nil
	}
	return h.d.getPackNumber(h.key(l))
}

// getPackNumber returns the pack number that is stored under key, or 0 if there is none.
func (d *kv) getPackNumber(key []byte) (uint32, error) {
	v, err := d.get(key)
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		return 0, nil
	case err != nil:
		return 0, fmt.Errorf("snapshot index: %w", err)
	case len(v) != 4:
		return 0, fmt.Errorf("%w: pack number of %d bytes at key %x", ErrDamaged, len(v), key)
	}
	return binary.LittleEndian.Uint32(v), nil
}

// Add records that a pack has blocks with the given leaves. It also removes some hints to packs
// without live blocks, so that such hints do not accumulate. The changes are durable after Sync.
func (h Hints) Add(pack uint32, leaves []leaf.Leaf) error {
	var keys [][]byte
	for _, l := range leaves {
		if l%hintSample == 0 {
			keys = append(keys, h.key(l))
		}
	}

	if len(keys) == 0 {
		return nil
	}

	b := h.d.db.NewBatch()
	err := h.sweep(b, keys[0], hintSweep*len(keys)) // the keys are hashes, so this is a random place
	for _, key := range keys {
		if err == nil {
			err = b.Set(key, binary.LittleEndian.AppendUint32(nil, pack), nil)
		}
	}

	if err == nil {
		err = b.Commit(pebble.NoSync)
	}
	if err = errors.Join(err, b.Close()); err != nil {
		return fmt.Errorf("snapshot index: hints: %w", err)
	}
	return nil
}

// sweep deletes the outdated ones among count hints of any domain. It starts at the key from, and
// wraps around once.
func (h Hints) sweep(b writeBatch, from []byte, count int) error {
	for _, bounds := range [][2][]byte{{from, {keyHint + 1}}, {{keyHint}, from}} {
		it, err := h.d.db.NewIter(bounds[0], bounds[1])
		if err != nil {
			return err
		}

		for ok := count > 0 && it.First(); ok && count > 0 && err == nil; ok = it.Next() {
			count--
			if v := it.Value(); len(v) != 4 || h.d.Packs.Usage(binary.LittleEndian.Uint32(v)).Live == 0 {
				err = b.Delete(it.Key(), nil)
			}
		}

		if err = errors.Join(err, it.Close()); err != nil {
			return err
		}
	}

	return nil
}
