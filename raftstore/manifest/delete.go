package manifest

import (
	"context"

	"github.com/weirstor/weir/intercept/ident"
)

// Delete removes all manifests of a group from the bucket.
func Delete(ctx context.Context, b Bucket, g ident.GroupID) error {
	names, err := b.Manifests(ctx, g.String()+"/")
	for _, name := range names {
		if err == nil {
			err = b.DeleteManifest(ctx, name)
		}
	}
	return err
}
