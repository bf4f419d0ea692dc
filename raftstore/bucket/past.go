package bucket

import (
	"context"
	"strings"
)

// PutPast stores an object with what package past tells of a group, durable on return.
func (b *Bucket) PutPast(ctx context.Context, name string, content []byte) error {
	return b.overwrite(ctx, b.name("past", name), content)
}

// Past returns such an object. ErrNotFound when there is none of the name.
func (b *Bucket) Past(ctx context.Context, name string) ([]byte, error) {
	return b.get(ctx, b.name("past", name), 0, -1)
}

// DeletePast removes such an object; one that is not there is no error.
func (b *Bucket) DeletePast(ctx context.Context, name string) error {
	return b.remove(ctx, b.name("past", name))
}

// Pasts lists the names of such objects that begin with prefix.
func (b *Bucket) Pasts(ctx context.Context, prefix string) ([]string, error) {
	root := b.name("past") + "/"
	var out []string
	err := b.list(ctx, root+prefix, func(i Info) error {
		out = append(out, strings.TrimPrefix(i.Name, root))
		return nil
	})
	return out, err
}
