package keys

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// exportBytesMax is the maximum size of an exported key.
const exportBytesMax = ringFixed + 10 + entryFixed + 10 + wrappedBytesMax + 4

// Export returns one wrapped key in a form that other rings can Import. The format is that of a
// ring with a single, inactive key.
func (r *Ring) Export(id ID) ([]byte, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, e := range r.entries {
		if e.id == id {
			e.active = false
			return encodeRing([]entry{e}), nil
		}
	}
	return nil, fmt.Errorf("%w: key %s is not in the key ring %s", ErrKey, id, r.dir)
}

// IsExport reports whether b is an undamaged result of Export, of this or a later release.
func IsExport(b []byte) bool {
	_, err := decodeRing(b)
	return !errors.Is(err, ErrRing)
}

// Import durably adds a key that another ring exported. The key is used only for decryption. stale
// means that the current Wrapper cannot unwrap b, so the caller should replace its copy of b with a
// new Export. Import may be called on a nil Ring, and then fails. It returns ErrKey if the key
// cannot be unwrapped, ErrRing or ErrVersion.
func (r *Ring) Import(ctx context.Context, b []byte) (stale bool, err error) {
	if len(b) > exportBytesMax {
		return false, fmt.Errorf("%w: a shared key of %d bytes, at most %d", ErrRing, len(b), exportBytesMax)
	}

	l, err := decodeRing(b)
	if err == nil && len(l) != 1 {
		err = fmt.Errorf("%w: %d keys in the file of one", ErrRing, len(l))
	}
	if err != nil {
		return false, fmt.Errorf("shared key: %w", err)
	}

	e := l[0]
	if r == nil {
		return false, fmt.Errorf("%w: group %s, key %s: this node has data that is encrypted with the key, and no encryption is configured: "+
			"give this node the encryption settings of the others", ErrKey, e.group, e.id)
	}

	r.addMu.Lock()
	defer r.addMu.Unlock()

	if known, err := r.knows(e); known || err != nil {
		return known && r.staleCopy(ctx, e), err
	}
	return r.unwrapAndAdd(ctx, e)
}

// knows reports whether the ring has the key. It returns an error if the ring has a different key
// with the same ID.
func (r *Ring) knows(e entry) (bool, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()

	for i := range r.entries {
		if r.entries[i].id != e.id {
			continue
		}
		if r.entries[i].group != e.group || r.entries[i].check != e.check {
			return true, fmt.Errorf("%w: key %s of group %s is not the one of that name in the key ring %s", ErrRing, e.id, e.group, r.dir)
		}
		return true, nil
	}

	return false, nil
}

// staleCopy reports whether the current wrapper cannot unwrap e, which is a copy of a key in the
// ring.
func (r *Ring) staleCopy(ctx context.Context, e entry) bool {
	w := r.opt.Wrapper
	if w == nil {
		return false
	}
	if w.kind() != e.kind || w.fingerprint() != e.by {
		return true
	}
	if e.kind == byFile {
		return false // the matching fingerprint is proof enough
	}

	_, err := unwrapping(ctx, w, e)
	return err != nil
}

// unwrapAndAdd unwraps a key and adds it to the ring. The caller must hold r.addMu.
func (r *Ring) unwrapAndAdd(ctx context.Context, e entry) (stale bool, err error) {
	key, by, err := r.unwrapAny(ctx, e)
	if err != nil {
		return false, fmt.Errorf("shared key: %w", err)
	}

	e.active = false
	if stale = by != r.opt.Wrapper; stale {
		if e, err = wrapping(ctx, r.opt.Wrapper, e, key); err != nil {
			return false, err
		}
	}

	next := append(slices.Clone(r.entries), e)
	if err := r.save(next); err != nil {
		return false, fmt.Errorf("key ring %s: key %s of group %s: %w", r.dir, e.id, e.group, err)
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	r.entries = next
	return stale, r.insert(e, key)
}

// unwrapAny unwraps a key with the wrapper that its entry names. Entries do not identify a specific
// command, so it tries each command until one succeeds.
func (r *Ring) unwrapAny(ctx context.Context, e entry) ([]byte, Wrapper, error) {
	first, err := r.wrapperOf(&e)
	if err != nil {
		return nil, nil, err
	}

	key, err := unwrapping(ctx, first, e)
	if err == nil {
		return key, first, nil
	}

	for _, w := range r.opt.Older {
		if w == first || w.kind() != e.kind || w.fingerprint() != e.by {
			continue
		}
		if key, olderErr := unwrapping(ctx, w, e); olderErr == nil {
			return key, w, nil
		}
	}

	return nil, nil, err
}
