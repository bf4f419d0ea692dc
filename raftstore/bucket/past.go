package bucket

import (
	"context"
	"strings"
)

// PutPast durably stores one part of a group's history. See package past.
func (b *Bucket) PutPast(ctx context.Context, name string, content []byte) error {
	return b.overwrite(ctx, b.name("past", name), content)
}

// Past returns an object that PutPast stored, or ErrNotFound.
func (b *Bucket) Past(ctx context.Context, name string) ([]byte, error) {
	return b.get(ctx, b.name("past", name), 0, -1)
}

// DeletePast removes an object that PutPast stored. A missing object is not an error.
func (b *Bucket) DeletePast(ctx context.Context, name string) error {
	return b.remove(ctx, b.name("past", name))
}

// Pasts returns the names of the objects stored by PutPast that start with prefix.
func (b *Bucket) Pasts(ctx context.Context, prefix string) ([]string, error) {
	root := b.name("past") + "/"
	var out []string
	err := b.list(ctx, root+prefix, func(i Info) error {
		out = append(out, strings.TrimPrefix(i.Name, root))
		return nil
	})
	return out, err
}
