package cloud

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// syncKeys imports all data keys from the bucket into the node's key ring, once after Open. Keys
// that the current wrapping key cannot unwrap are wrapped again and written back. Nothing is
// uploaded before this succeeds, because every node must be able to read what the others have
// encrypted.
func (h *Objects) syncKeys(ctx context.Context) error {
	h.keyMu.Lock()
	defer h.keyMu.Unlock()

	if h.keysSynced {
		return nil
	}

	all, err := h.bucket.Keys(ctx)
	if err != nil {
		return fmt.Errorf("data keys of the bucket: %w", err)
	}

	if len(all) > 0 && h.s.Opt.Keys == nil { // a node without keys must not add objects to an encrypted bucket
		return fmt.Errorf("%w: the data in the bucket is encrypted, and no encryption is configured here: give this node the "+
			"encryption settings of the others (with new_packs: off if new packs are to be in the clear)", keys.ErrKey)
	}

	for _, id := range all {
		if err := h.importKey(ctx, id); err != nil {
			return err
		}
	}

	h.keysSynced = true
	return nil
}

// importKey imports one data key from the bucket into the ring.
func (h *Objects) importKey(ctx context.Context, id keys.ID) error {
	ring := h.s.Opt.Keys
	b, err := h.bucket.Key(ctx, id)
	if errors.Is(err, bucket.ErrNotFound) {
		return fmt.Errorf("%w: key %s is not in the bucket any more, so the data encrypted with it cannot be read: restore CLUSTER/keys/%s",
			keys.ErrKey, id, id)
	}

	if err != nil {
		return fmt.Errorf("%w: key %s: %w", storepack.ErrUnreachable, id, err)
	}

	stale, err := ring.Import(ctx, b)
	if errors.Is(err, keys.ErrRing) && !keys.IsExport(b) && h.restoreKey(ctx, id) == nil {
		return nil
	}
	if err != nil {
		return fmt.Errorf("key %s of the bucket: %w", id, err)
	}
	if !stale {
		return nil
	}
	if b, err = ring.Export(id); err == nil {
		err = h.bucket.PutKey(ctx, id, b, false)
	}
	if err != nil {
		return fmt.Errorf("key %s of the bucket: wrap again: %w", id, err)
	}

	h.s.Opt.Logger.Info("replica: a data key in the bucket was rewrapped", "key", id)
	return nil
}

// restoreKey writes the ring's copy of a key to the bucket.
func (h *Objects) restoreKey(ctx context.Context, id keys.ID) error {
	if h.s.Opt.Keys == nil {
		return keys.ErrKey
	}
	b, err := h.s.Opt.Keys.Export(id)
	if err == nil {
		err = h.bucket.PutKey(ctx, id, b, false)
	}
	if err == nil {
		h.s.Opt.Logger.Warn("replica: the bucket had no intact copy of a data key, so this node's copy was uploaded", "key", id)
	}
	return err
}

// RepairKeys uploads this node's data keys that are damaged or missing in the bucket, for the
// groups that have objects. Without them, the objects could not be read after the loss of the
// nodes.
func (h *Objects) RepairKeys(ctx context.Context) error {
	if !h.s.Opt.Keys.Encrypting() {
		return nil
	}
	if err := h.syncKeys(ctx); err != nil {
		return err
	}

	hasObjects := map[ident.GroupID]bool{}
	h.mu.Lock()
	for _, o := range h.byNumber {
		hasObjects[o.Group] = true
	}
	h.mu.Unlock()

	for _, key := range h.s.Opt.Keys.List() {
		if !hasObjects[key.Group] {
			continue
		}
		b, err := h.bucket.Key(ctx, key.ID)
		if errors.Is(err, bucket.ErrNotFound) || err == nil && !keys.IsExport(b) {
			err = h.restoreKey(ctx, key.ID)
		}
		if err != nil {
			return fmt.Errorf("key %s: %w", key.ID, err)
		}
	}

	return nil
}

// publishKey uploads one of this node's data keys. It must precede the upload of anything that is
// encrypted with the key.
func (h *Objects) publishKey(ctx context.Context, id keys.ID) error {
	h.keyMu.Lock()
	defer h.keyMu.Unlock()

	if h.published[id] {
		return nil
	}

	b, err := h.s.Opt.Keys.Export(id)
	if err == nil {
		err = h.bucket.PutKey(ctx, id, b, true)
	}
	if err != nil {
		return fmt.Errorf("store the data key of objects: %w", err)
	}

	h.published[id] = true
	return nil
}

// Open implements storepack.Remote. It looks for a key in the bucket if the ring does not have it.
func (h *Objects) Open(encrypted, with []byte) ([]byte, error) {
	ring := h.s.Opt.Keys
	if ring.Has(encrypted) != nil {
		_, id, err := keys.Owner(encrypted)
		if err == nil {
			err = h.importKey(h.s.Ctx, id)
		}
		if err != nil {
			return nil, err
		}
	}
	return ring.Open(encrypted, with)
}

// CheckCatalogue reads the catalogue of an object. Without the leaves and the nonce in it, only a
// node that has indexed the object can use it.
func (h *Objects) CheckCatalogue(ctx context.Context, o BucketObject) error {
	_, err := h.catalogue(ctx, o)
	return err
}

// Nonce implements storepack.Remote. If the index has no nonce for the object, as with an index
// written by an older release, the nonce is read from the object's catalogue.
func (h *Objects) Nonce(no uint32) (storepack.Nonce, error) {
	h.mu.Lock()
	var nonce storepack.Nonce
	if o := h.byNumber[no]; o != nil {
		nonce = o.nonce
	}
	h.mu.Unlock()

	if nonce != (storepack.Nonce{}) {
		return nonce, nil
	}

	o, err := h.Find(no)
	if err != nil {
		return nonce, err
	}

	c, err := h.catalogue(h.s.Ctx, o)
	if store.IsDamage(err) {
		c, err = catalogueCopy(h.s.Ctx, h, o)
	}
	if err != nil {
		return nonce, err
	}

	h.mu.Lock()
	defer h.mu.Unlock()

	if known := h.byNumber[no]; known != nil {
		known.nonce = c.Nonce
	}
	return c.Nonce, nil
}
