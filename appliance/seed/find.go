package seed

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockref"
)

const (
	openWait   = 10 * time.Second // after this, a query is answered with the hits so far; an image continues to open
	volumesMax = 4096             // in the hits of one seed; gateways choose the IDs
)

var _ blockref.Seeds = (*Set)(nil)

// Empty implements blockref.Seeds.
func (s *Set) Empty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.seeds) == 0
}

func (s *Set) serves(d *seed, gateway string) bool {
	if d.Gateway == "" {
		return s.opt.Shared
	}
	return d.Gateway == gateway
}

// Find implements blockref.Seeds. It offers only a seed that is open, because a pack whose
// references fail is sent uncompressed.
func (s *Set) Find(ctx context.Context, q blockref.SeedQuery) (uint64, []int) {
	ctx, cancel := context.WithTimeout(ctx, openWait)
	defer cancel()

	all := slices.DeleteFunc(s.all(), func(d *seed) bool { return !s.serves(d, q.Gateway) })
	if !q.Scheme.Key.IsZero() {
		return s.findKeyed(ctx, all, q)
	}

	type match struct {
		*seed
		hits []int
	}

	var found []match
	for _, d := range all {
		if ctx.Err() != nil {
			break
		}
		if hits := slices.DeleteFunc(d.matches(q.Blocks, q.Leaves), func(i int) bool { return q.Leaves[i] == 0 }); len(hits) > 0 {
			s.noteHits(d, q.Volume.String(), len(hits))
			found = append(found, match{d, hits})
		}
	}

	slices.SortStableFunc(found, func(a, b match) int { return len(b.hits) - len(a.hits) })
	for _, m := range found {
		if _, err := m.image.acquire(ctx); err == nil {
			return m.id, m.hits
		}
	}

	return 0, nil
}

// Read implements blockref.Seeds.
func (s *Set) Read(ctx context.Context, gateway string, id, first uint64, p []byte) error {
	s.mu.Lock()
	d := s.seeds[id]
	s.mu.Unlock()
	if d == nil || !s.serves(d, gateway) {
		return fmt.Errorf("gateway %s has no seed %d", gateway, id)
	}
	return s.read(ctx, d, p, int64(first)*blockSize)
}

// read is like seed.read, and counts as a use of the seed.
func (s *Set) read(ctx context.Context, d *seed, p []byte, off int64) error {
	err := d.read(ctx, p, off)
	if err == nil {
		s.noteUse(d, len(p))
	}
	return err
}

// read reads from the start of a block, and checks the whole blocks against their leaves.
func (d *seed) read(ctx context.Context, p []byte, off int64) error {
	return d.image.readAt(ctx, p, off, func(data []byte) error {
		var blocks []uint64
		var leaves []leaf.Leaf
		for at := 0; at+blockSize <= len(data); at += blockSize {
			blocks, leaves = append(blocks, uint64(off+int64(at))/blockSize), append(leaves, leaf.Key{}.Of(data[at:][:blockSize]))
		}
		if len(d.matches(blocks, leaves)) != len(blocks) {
			return fmt.Errorf("%s has changed or is damaged near offset %d; add it again", d.Source, off)
		}
		return nil
	})
}

func (s *Set) noteHits(d *seed, volume string, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if d.Hits == nil {
		d.Hits = map[string]int64{}
	}
	if len(d.Hits) < volumesMax || d.Hits[volume] > 0 {
		d.Hits[volume] += int64(n)
		d.unsaved = true
	}
}

func (s *Set) noteUse(d *seed, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d.UsedBytes, d.LastUse, d.unsaved = d.UsedBytes+int64(bytes), s.opt.Now(), true
}
