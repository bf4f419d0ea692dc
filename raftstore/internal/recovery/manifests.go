package recovery

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/manifest"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/replicate/pack"
)

// catalogueReaders is the number of catalogues that are read from the bucket concurrently.
const catalogueReaders = 16

// manifests are the groups' lists of recovery points in the bucket (package manifest). They replace
// metadata that the nodes have lost.
type manifests struct {
	bucket     *bucket.Bucket
	spool      *spool
	ring       *keys.Ring
	log        *slog.Logger
	states     []*meta.State // one for each group, written by meta.State.ExtractGroup
	earlier    []*meta.State // those of the older manifests that a hold preserves
	index      []index.Manifest
	readers    []*manifest.Reader
	unreadable map[ident.GroupID]error // the groups without a complete manifest
	sizes      map[pack.ID]bucket.Sizes
}

// openManifests opens the manifests of all groups. It imports the bucket's data keys into ring,
// unless that is nil. With withHeld, it includes the manifests that a hold preserves. It keeps a
// temporary copy of the manifests in dir.
func openManifests(ctx context.Context, b *bucket.Bucket, dir string, ring *keys.Ring, withHeld bool, log *slog.Logger) (*manifests, error) {
	p := &manifests{bucket: b, ring: ring, log: log, unreadable: map[ident.GroupID]error{}}
	if ring != nil {
		if err := importKeys(ctx, b, ring); err != nil {
			return nil, err
		}
	}

	_, held, err := bucket.Hold{Bucket: b}.LastObject(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading the bucket's manifests: %w", err)
	}

	var from manifest.Bucket = b
	if held = held && withHeld; held {
		from = bucket.Hold{Bucket: b}
	}

	p.spool = newSpool(from, dir, log)
	groups, err := manifest.Groups(ctx, from)
	for _, g := range groups {
		if err != nil {
			break
		}
		err = p.add(ctx, g, held)
	}

	if err == nil {
		p.sizes, err = b.Sizes(ctx)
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

// isLost reports whether the error of opening a manifest means that it is incomplete or damaged,
// rather than out of reach.
func isLost(ctx context.Context, err error) bool {
	return err != nil && ctx.Err() == nil && !errors.Is(err, bucket.ErrUnavailable) && !errors.Is(err, bucket.ErrRefused) &&
		!errors.Is(err, keys.ErrKey) && !errors.Is(err, keys.ErrVersion)
}

// open adds the group's newest complete manifest to p.readers or, with all, every complete one. If
// there is none, it returns manifest.ErrNone.
func (p *manifests) open(ctx context.Context, g ident.GroupID, all bool) error {
	r, err := p.openNewest(ctx, g)
	if err != nil {
		return err
	}

	if !all {
		p.readers = append(p.readers, r)
		return nil
	}

	r.Close()
	refs, err := manifest.All(ctx, p.spool, g)
	for _, ref := range refs {
		if r, err := ref.Open(ctx, p.spool, p.ring); err == nil {
			p.readers = append(p.readers, r)
		} else if !isLost(ctx, err) {
			return err
		}
	}

	return err
}

// openNewest is like manifest.Open, but tries again if a running node has replaced the manifest
// meanwhile.
func (p *manifests) openNewest(ctx context.Context, g ident.GroupID) (*manifest.Reader, error) {
	var tried []manifest.Ref
	for {
		r, failure := manifest.Open(ctx, p.spool, g, p.ring)
		if !errors.Is(failure, bucket.ErrNotFound) {
			return r, failure
		}
		present, err := manifest.All(ctx, p.spool, g)
		if err != nil || slices.Equal(present, tried) {
			return nil, cmp.Or(err, failure)
		}
		tried = present
	}
}

// add reads the descriptions in a group's manifests. A group without a complete manifest does not
// prevent the recovery of the others.
func (p *manifests) add(ctx context.Context, g ident.GroupID, all bool) error {
	first := len(p.readers)
	err := p.open(ctx, g, all)
	if errors.Is(err, manifest.ErrNone) && isLost(ctx, err) {
		p.unreadable[g] = err
		return nil
	}

	if err != nil {
		return err
	}

	readers, states := p.readers[first:], map[*manifest.Reader]*meta.State{}
	for _, r := range readers {
		if states[r], err = meta.Restore(bytes.NewReader(r.About)); err != nil {
			return fmt.Errorf("group %s: %w", g, err)
		}
	}

	// The names do not give the order if a manifest was missing while its successor was written.
	slices.SortStableFunc(readers, func(a, b *manifest.Reader) int {
		return cmp.Compare(groupIn(states[b], g).Number, groupIn(states[a], g).Number)
	})

	for i, r := range readers {
		if i == 0 {
			p.states = append(p.states, states[r])
		} else {
			p.earlier = append(p.earlier, states[r])
		}

		p.index = append(p.index, index.Manifest{
			Group: g,
			In:    r,
			Catalogues: func(f func(uint32, *storepack.Catalogue) error) error {
				return p.catalogues(ctx, states[r].Objects.All(), func(o meta.Object, c *storepack.Catalogue) error { return f(o.Number|storepack.Shared, c) })
			},
		})
	}

	return nil
}

// groupIn returns the zero Group if s lacks the group.
func groupIn(s *meta.State, id ident.GroupID) meta.Group {
	g, _ := s.Group(id)
	return g
}

// retain reports whether a point was retained when its group's manifest was written.
func (p *manifests) retain(point ident.Point) bool {
	return slices.ContainsFunc(p.states, func(s *meta.State) bool {
		_, err := s.Find(point)
		return err == nil
	})
}

func (p *manifests) close() {
	for _, r := range p.readers {
		r.Close()
	}
	if p.spool != nil {
		p.spool.close()
	}
}

// catalogues calls f with the catalogue of each object, in any order but never concurrently. It
// skips the objects whose catalogue is lost.
func (p *manifests) catalogues(ctx context.Context, objects []meta.Object, f func(meta.Object, *storepack.Catalogue) error) error {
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
					err = f(o, c)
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

// catalogue returns nil if the object's catalogue and its copy are both missing or damaged.
func (p *manifests) catalogue(ctx context.Context, o meta.Object) (*storepack.Catalogue, error) {
	parse := func(b []byte, err error) (*storepack.Catalogue, error) {
		if err != nil {
			return nil, err
		}
		return storepack.ParseCatalogue(b, o.Catalogue, p.ring)
	}

	c, err := parse(p.bucket.Fetch(ctx, o.ID, o.Catalogue, o.Size-o.Catalogue))
	if isDamage(err) {
		c, err = parse(p.bucket.Catalogue(ctx, o.ID))
	}

	if isDamage(err) {
		p.log.Warn("an object in the bucket and the copy of its catalogue are missing or damaged", "object", o.ID, "err", err)
		return nil, nil
	}

	if err != nil {
		return nil, fmt.Errorf("object %s: %w", o.ID, err)
	}
	return c, nil
}

func isDamage(err error) bool {
	return errors.Is(err, bucket.ErrNotFound) || errors.Is(err, bucket.ErrDamaged) || errors.Is(err, storepack.ErrDamaged)
}
