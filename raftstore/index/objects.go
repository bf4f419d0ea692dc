package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// Objects records which objects in the bucket this node has indexed, and which objects each group's
// history in the bucket (see Manifest) refers to. It keeps no state in memory.
type Objects struct{ kv *kv }

func objectUsedKey(no uint32) []byte { return binary.BigEndian.AppendUint32([]byte{keyObjectUsed}, no) }

// Indexed returns the objects whose blocks the entries refer to wherever possible, each with its
// nonce if that is known.
func (o *Objects) Indexed() (map[uint32]storepack.Nonce, error) {
	out := map[uint32]storepack.Nonce{}
	err := o.kv.scan([]byte{keyObjectUsed}, func(k, v []byte) error {
		var nonce storepack.Nonce
		if len(k) != 5 || len(v) != 0 && len(v) != len(nonce) {
			return fmt.Errorf("%w: %x with %d bytes is not the key of an indexed pack", ErrDamaged, k, len(v))
		}
		copy(nonce[:], v)
		out[binary.BigEndian.Uint32(k[1:])] = nonce
		return nil
	})
	return out, err
}

// PutIndexed marks an object as indexed, and stores its nonce unless that is zero. The mark does
// not become durable before the commits that precede it.
func (o *Objects) PutIndexed(no uint32, nonce storepack.Nonce) error {
	var value []byte
	if nonce != (storepack.Nonce{}) {
		value = nonce[:]
	}
	if err := o.kv.db.Set(objectUsedKey(no), value, pebble.NoSync); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

// ForgetObject removes the records of an object that was deleted from the bucket.
func (d *DB) ForgetObject(no uint32) error {
	if err := d.db.Delete(objectUsedKey(no), pebble.NoSync); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return d.Packs.Forget(no)
}

// PutManifest durably replaces the set of objects that a group's history in the bucket refers to.
func (o *Objects) PutManifest(g ident.GroupID, objects *roaring64.Bitmap) error {
	b, err := objects.ToBytes()
	if err == nil {
		err = o.kv.db.Set(pastKey(g), b, pebble.Sync)
	}
	if err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return o.kv.checkNotLost()
}

// ForgetManifest removes the set that PutManifest stored for a group.
func (o *Objects) ForgetManifest(g ident.GroupID) error {
	if err := o.kv.db.Delete(pastKey(g), pebble.NoSync); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

// Manifests returns the sets that PutManifest stored, by group.
func (o *Objects) Manifests() (map[ident.GroupID]*roaring64.Bitmap, error) {
	out := map[ident.GroupID]*roaring64.Bitmap{}
	err := o.kv.scan([]byte{keyPast}, func(k, v []byte) error {
		objects := roaring64.New()
		if err := objects.UnmarshalBinary(slices.Clone(v)); err != nil || len(k) != 17 {
			return fmt.Errorf("%w: object list of a manifest, at key %x: %w", ErrDamaged, k, errors.Join(err))
		}
		out[ident.GroupID{UUID: ident.UUID(k[1:])}] = objects
		return nil
	})
	return out, err
}

func pastKey(g ident.GroupID) []byte { return append([]byte{keyPast}, g.UUID[:]...) }
