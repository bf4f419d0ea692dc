package bucket

import (
	"context"
	"strings"
)

// PutManifest durably stores one part of a group's history. See package manifest.
func (b *Bucket) PutManifest(ctx context.Context, name string, content []byte) error {
	return b.overwrite(ctx, b.name("past", name), content)
}

// Manifest returns an object that PutManifest stored, or ErrNotFound.
func (b *Bucket) Manifest(ctx context.Context, name string) ([]byte, error) {
	return b.get(ctx, b.name("past", name), 0, -1)
}

// DeleteManifest removes an object that PutManifest stored. A missing object is not an error.
func (b *Bucket) DeleteManifest(ctx context.Context, name string) error {
	return b.remove(ctx, b.name("past", name))
}

// Manifests returns the names of the objects stored by PutManifest that start with prefix.
func (b *Bucket) Manifests(ctx context.Context, prefix string) ([]string, error) {
	return b.namesIn(ctx, "past", prefix)
}

func (b *Bucket) namesIn(ctx context.Context, dir, prefix string) ([]string, error) {
	root := b.name(dir) + "/"
	var out []string
	err := b.list(ctx, root+prefix, func(i Info) error {
		out = append(out, strings.TrimPrefix(i.Name, root))
		return nil
	})
	return out, err
}
