package bucket

import (
	"context"
	"errors"
	"strings"

	"github.com/weirstor/weir/raftstore/keys"
)

func (b *Bucket) keyName(id keys.ID) string { return b.name("keys", id.String()) }

// PutKey durably stores a wrapped data key under its ID. If fresh is set, an existing key is left
// unchanged.
func (b *Bucket) PutKey(ctx context.Context, id keys.ID, content []byte, fresh bool) error {
	if !fresh {
		return b.overwrite(ctx, b.keyName(id), content)
	}
	if err := b.put(ctx, b.keyName(id), content); err != nil && !errors.Is(err, ErrExists) {
		return err
	}
	return nil
}

// Key returns the wrapped data key with the given ID, or ErrNotFound.
func (b *Bucket) Key(ctx context.Context, id keys.ID) ([]byte, error) {
	return b.get(ctx, b.keyName(id), 0, -1)
}

// Keys returns the IDs of all data keys. It skips objects with other names.
func (b *Bucket) Keys(ctx context.Context) ([]keys.ID, error) {
	var out []keys.ID
	prefix := b.name("keys") + "/"
	err := b.list(ctx, prefix, func(i Info) error {
		if id, err := keys.ParseID(strings.TrimPrefix(i.Name, prefix)); err == nil {
			out = append(out, id)
		}
		return nil
	})
	return out, err
}
