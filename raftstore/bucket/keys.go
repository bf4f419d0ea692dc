package bucket

import (
	"context"
	"errors"
	"strings"

	"github.com/weirstor/weir/raftstore/keys"
)

func (b *Bucket) keyName(id keys.ID) string { return b.name("keys", id.String()) }

// PutKey stores a wrapped data key under its ID, durable on return. fresh leaves one that is there as it is.
func (b *Bucket) PutKey(ctx context.Context, id keys.ID, content []byte, fresh bool) error {
	if !fresh {
		return b.overwrite(ctx, b.keyName(id), content)
	}
	if err := b.put(ctx, b.keyName(id), content); err != nil && !errors.Is(err, ErrExists) {
		return err
	}
	return nil
}

// Key returns a wrapped data key. ErrNotFound when there is none of the ID.
func (b *Bucket) Key(ctx context.Context, id keys.ID) ([]byte, error) {
	return b.get(ctx, b.keyName(id), 0, -1)
}

// Keys lists the IDs of all data keys. What has another name is left alone.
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
