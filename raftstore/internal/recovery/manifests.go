package recovery

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/manifest"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// catalogueReaders is the number of catalogues that are read from the bucket concurrently.
const catalogueReaders = 16

// manifests are the groups' lists of recovery points in the bucket (package manifest). They replace metadata that the nodes have
// lost.
type manifests struct {
	bucket     *bucket.Bucket
	ring       *keys.Ring
	log        *slog.Logger
	states     []*meta.State // one for each group, written by meta.State.ExtractGroup
	index      []index.Manifest
	readers    []*manifest.Reader
	unreadable []error // one for each group without a complete manifest
}

// openManifests opens the manifests of all groups. It imports the bucket's data keys into ring, unless that is nil.
func openManifests(ctx context.Context, b *bucket.Bucket, ring *keys.Ring, log *slog.Logger) (*manifests, error) {
	p := &manifests{bucket: b, ring: ring, log: log}
	if ring != nil {
		if err := importKeys(ctx, b, ring); err != nil {
			return nil, err
		}
	}
	groups, err := manifest.Groups(ctx, b)
	for _, g := range groups {
		if err != nil {
			break
		}
		err = p.add(ctx, g)
	}
	if err != nil {
		p.close()
		return nil, fmt.Errorf("reading the bucket's manifests: %w", err)
	}
	return p, nil
}

func importKeys(ctx context.Context, b *bucket.Bucket, ring *keys.Ring) error {
	all, err := b.Keys(ctx)
	for _, id := range all {
		var wrapped []byte
		if err == nil {
			wrapped, err = b.Key(ctx, id)
		}
		if err == nil {
			_, err = ring.Import(ctx, wrapped)
		}
	}
	if err != nil {
		return fmt.Errorf("data keys of the bucket: %w", err)
	}
	return nil
}

// add opens the manifest of a group. A group without a complete manifest does not prevent the recovery of the others.
func (p *manifests) add(ctx context.Context, g ident.GroupID) error {
	r, err := manifest.Open(ctx, p.bucket, g, p.ring)
	told := errors.Is(err, bucket.ErrUnavailable) || errors.Is(err, bucket.ErrRefused) || errors.Is(err, keys.ErrKey) || errors.Is(err, keys.ErrVersion)
	if errors.Is(err, manifest.ErrNone) && !told && ctx.Err() == nil {
		p.unreadable = append(p.unreadable, err)
		return nil
	}
	if err != nil {
		return err
	}
	p.readers = append(p.readers, r)
	s, err := meta.Restore(bytes.NewReader(r.About))
	if err != nil {
		return fmt.Errorf("group %s: %w", g, err)
	}
	p.states = append(p.states, s)
	p.index = append(p.index, index.Manifest{Group: g, In: r, Catalogues: func(f func(uint32, *storepack.Catalogue) error) error {
		return p.catalogues(ctx, s.Objects.All(), f)
	}})
	return nil
}

func (p *manifests) close() {
	for _, r := range p.readers {
		r.Close()
	}
}

// catalogues calls f with the catalogue of each object, in any order but never concurrently. It skips missing and damaged
// objects.
func (p *manifests) catalogues(ctx context.Context, objects []meta.Object, f func(uint32, *storepack.Catalogue) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	todo := make(chan meta.Object)
	var mu sync.Mutex // locked while f runs
	var wg sync.WaitGroup
	for range min(catalogueReaders, len(objects)) {
		wg.Go(func() {
			for o := range todo {
				c, err := p.catalogue(ctx, o)
				if err == nil && c != nil {
					mu.Lock()
					err = f(o.Number|storepack.Shared, c)
					mu.Unlock()
				}
				if err != nil {
					cancel(err)
				}
			}
		})
	}
	for _, o := range objects {
		if ctx.Err() != nil {
			break
		}
		todo <- o
	}
	close(todo)
	wg.Wait()
	return context.Cause(ctx)
}

// catalogue returns nil for an object that is missing or damaged.
func (p *manifests) catalogue(ctx context.Context, o meta.Object) (*storepack.Catalogue, error) {
	b, err := p.bucket.Fetch(ctx, o.ID, o.Catalogue, o.Size-o.Catalogue)
	var c *storepack.Catalogue
	if err == nil {
		c, err = storepack.ParseCatalogue(b, o.Catalogue, p.ring)
	}
	if errors.Is(err, bucket.ErrNotFound) || errors.Is(err, bucket.ErrDamaged) || errors.Is(err, storepack.ErrDamaged) {
		p.log.Warn("skipping a missing or damaged object in the bucket", "object", o.ID, "err", err)
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("object %s: %w", o.ID, err)
	}
	return c, nil
}
