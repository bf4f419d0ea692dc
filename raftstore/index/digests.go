package index

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/leaf"
)

const digestBytes = 16

// Digest identifies the content of a block. Unlike with a leaf, nobody can find other content for a
// given Digest. The zero value means unknown.
type Digest [digestBytes]byte

// DigestOf returns the digest of a block, which is padded with zeroes if it is short.
func DigestOf(data []byte) Digest {
	var block [leaf.BlockSize]byte
	copy(block[:], data)
	sum := sha256.Sum256(block[:])
	return Digest(sum[:digestBytes])
}

// SlotDigests are the digests of the blocks of one entry.
type SlotDigests [SlotBlocks]Digest

// Digests stores SlotDigests for some entries, until Forget removes the entry. Changes are durable
// after Sync.
type Digests struct {
	kv   *kv
	used atomic.Bool // some entry may have digests
}

func digestsKey(volume uint32, slot, number uint64) []byte {
	key := appendSlotKey(nil, volume, slot, number)
	key[0] = keyDigests
	return key
}

func (d *Digests) load() error {
	it, err := d.kv.db.NewIter([]byte{keyDigests}, []byte{keyDigests + 1})
	if err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	d.used.Store(it.First())
	return it.Close()
}

// get returns a value of n bytes, which are zero if the key is absent.
func (d *Digests) get(key []byte, n int) ([]byte, error) {
	v, err := d.kv.get(key)
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		return make([]byte, n), nil
	case err != nil:
		return nil, fmt.Errorf("snapshot index: %w", err)
	case len(v) != n:
		return nil, fmt.Errorf("%w: %d bytes at key %x, want %d", ErrDamaged, len(v), key, n)
	}
	return v, nil
}

// Of returns the digests of the entry that the point with the given number has written.
func (d *Digests) Of(volume uint32, slot, number uint64) (s SlotDigests, err error) {
	v, err := d.get(digestsKey(volume, slot, number), SlotBlocks*digestBytes)
	for i := range len(v) / digestBytes {
		s[i] = Digest(v[i*digestBytes:])
	}
	return s, err
}

// Put stores the digests of those of the committed entries that still exist. No point of their
// group may be forgotten meanwhile.
func (d *Digests) Put(entries map[Written]SlotDigests) error {
	d.used.Store(true)

	for e, s := range entries {
		var v []byte
		for i := range s {
			v = append(v, s[i][:]...)
		}
		_, err := d.kv.get(appendSlotKey(nil, e.Volume, e.Slot, e.Number))
		if err == nil {
			err = d.kv.db.Set(digestsKey(e.Volume, e.Slot, e.Number), v, pebble.NoSync)
		}
		if err != nil && !errors.Is(err, pebble.ErrNotFound) {
			return fmt.Errorf("snapshot index: %w", err)
		}
	}

	return nil
}

func digestedKey(volume uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte{keyDigested}, volume)
}

// Position returns the number of the point up to which the entries of a volume have been given
// digests.
func (d *Digests) Position(volume uint32) (uint64, error) {
	v, err := d.get(digestedKey(volume), 8)
	if err != nil {
		return 0, err
	}
	return binary.LittleEndian.Uint64(v), nil
}

// SetPosition sets the result of Position.
func (d *Digests) SetPosition(volume uint32, number uint64) error {
	return d.kv.db.Set(digestedKey(volume), binary.LittleEndian.AppendUint64(nil, number), pebble.NoSync)
}

// rewind lowers the result of Position to number, because entries after that point have been added.
func (d *Digests) rewind(volume uint32, number uint64) error {
	position, err := d.Position(volume)
	if err != nil || position <= number {
		return err
	}
	return d.SetPosition(volume, number)
}
