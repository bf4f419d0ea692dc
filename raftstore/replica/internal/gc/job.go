package gc

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// referenceBytesMax is the size of a reference file from which its pack gets no further references.
// It bounds the memory of a job.
const referenceBytesMax = 4 << 20

// errNoDomain postpones the rewriting of a pack, which would otherwise separate blocks that may
// stay shared.
var errNoDomain = errors.New("the groups with which a group may share blocks are not known yet")

// job is the rewriting of one pack.
type job struct {
	c       *Compactor
	s       *store.Store
	owners  *store.Owners
	no      uint32
	cold    bool // the blocks are fully compressed, and go to a cold pack
	sparse  bool // the pack is mostly dead
	dedup   bool // other packs are searched for the blocks
	frames  map[ident.GroupID][]store.Frame
	domains map[string]*domain
	pinned  map[uint32]bool // the pack itself, and all packs in the domains' copies
	shared  []uint32        // see claims

	makesDeltas bool                   // whole blocks may become deltas
	referenced  map[storepack.Ref]bool // the frames that have references

	compressors *storepack.Compressors // nil if the job compresses its frames itself
}

// domain is the part of a job for groups that may share blocks.
type domain struct {
	name   string
	groups []ident.GroupID
	copies store.Copies // nil: no block is shared
}

// withJob surveys a closed pack, searches the store for its blocks if it is cold, and calls f. With
// cold, the pack is treated as cold regardless of its state. The pack gets no new reference
// meanwhile.
func (c *Compactor) withJob(o *store.Owners, no uint32, cold bool, f func(*job) error) error {
	j := &job{c: c, s: c.s, owners: o, no: no, domains: map[string]*domain{}, pinned: map[uint32]bool{}}
	c.deleter.claims.begin(no)
	defer j.release()
	if !j.s.PackStore.Pin(no) {
		return nil // it has no live block
	}
	j.pinned[no] = true
	if err := j.prepare(cold); err != nil {
		return err
	}
	return f(j)
}

// pin keeps another pack from being rewritten or deleted until the job ends, and reports whether
// that was still possible.
func (j *job) pin(no uint32) bool {
	if !j.pinned[no] && j.c.deleter.claims.share(no) {
		j.shared = append(j.shared, no)
		if j.s.PackStore.Pin(no) {
			j.pinned[no] = true
		}
	}
	return j.pinned[no]
}

func (j *job) release() {
	for no := range j.pinned {
		j.s.PackStore.Unpin(no)
	}
	j.c.deleter.claims.end(j.no, j.shared)
}

func (j *job) prepare(cold bool) error {
	frames, bad, err := j.owners.Survey(j.no)
	if err != nil {
		return err
	}
	if bad != nil {
		j.s.Opt.Logger.Warn("replica: some of a store pack cannot be read", "pack", j.no, "err", bad)
	}

	state, err := j.s.Index.Packs.State(j.no)
	if err != nil {
		return err
	}

	j.frames, j.cold = frames, (cold || state.Cold) && !j.s.Opt.HasBucket
	j.sparse = j.s.Index.Packs.IsSparse(j.no)
	j.dedup = j.cold && j.s.Opt.Domain != nil
	j.makesDeltas = cold && j.cold
	j.referenced = j.referencedFrames()

	shares := j.dedup || state.ReferencesEnd > 0
	for id := range frames {
		name := j.s.DomainOf(id)
		if name == "" && shares {
			return errNoDomain
		}
		if j.domains[name] == nil {
			j.domains[name] = &domain{name: name}
		}
		j.domains[name].groups = append(j.domains[name].groups, id)
	}

	for _, d := range j.domains {
		if err == nil && shares {
			err = j.findCopies(d)
		}
	}

	return err
}

func (j *job) findCopies(d *domain) error {
	d.copies = store.Copies{}
	for _, id := range d.groups {
		maps.Copy(d.copies, store.NewCopies(j.frames[id]))
	}

	if !j.dedup {
		return nil
	}

	similar, err := j.s.SimilarPacks(j.s.Index.Hints(d.name), d.copies)
	for _, no := range similar {
		if no != j.no && j.acceptsReferences(no) && j.pin(no) {
			j.offer(d, no)
		}
	}

	return err
}

// offer adds the frames of another pack to the copies of d, if they belong to the same domain.
func (j *job) offer(d *domain, no uint32) {
	allowed := map[uint32]bool{}

	// An unreadable pack only has fewer copies to offer.
	_ = j.s.PackStore.Survey(no, func(ref storepack.Ref, typ uint8, payload []byte) error {
		if typ == storepack.TypePoint {
			return nil
		}

		h, err := storepack.ParseHead(payload)
		if err != nil {
			return err
		}
		if _, known := allowed[h.Volume]; !known {
			allowed[h.Volume] = j.s.DomainOf(j.owners.Groups[h.Volume]) == d.name
		}
		if allowed[h.Volume] && !h.HasDeltas() {
			d.copies.Offer(ref, h.Blocks)
		}
		return nil
	}, func(storepack.Ref, error) {})
}

func (j *job) acceptsReferences(no uint32) bool {
	state, err := j.s.Index.Packs.State(no)
	return err == nil && state.ReferencesEnd < referenceBytesMax
}

// withdrawFull stops using the packs that accept no further references.
func (j *job) withdrawFull(d *domain) (err error) {
	for no := range j.pinned {
		if no != j.no && !j.acceptsReferences(no) {
			d.copies.Withdraw(no)
			finishErr := j.s.PackStore.Finish(no)
			err = errors.Join(err, finishErr)
		}
	}
	return err
}

func (j *job) addHints(d *domain, no uint32, leaves []leaf.Leaf) error {
	if !j.dedup {
		return nil
	}
	return j.s.Index.Hints(d.name).Add(no, leaves)
}

// rewrite moves the live blocks out of the pack.
func (j *job) rewrite(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(j.domains)) {
		for _, id := range j.domains[name].groups {
			g, err := j.c.groups.Get(id)
			if err != nil {
				return err
			}
			e := &rewriter{job: j, s: j.s, domain: j.domains[name], group: g, numbers: j.owners.Numbers[id]}
			if err := e.run(ctx, j.frames[id]); err != nil {
				return fmt.Errorf("store pack %d, group %s: %w", j.no, id, err)
			}
		}
	}

	return nil
}
