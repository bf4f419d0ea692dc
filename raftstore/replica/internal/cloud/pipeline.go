package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

const (
	// sendingMax is the number of objects that are sent at a time. Each of them holds its content in
	// memory, and has a connection that competes with other traffic.
	sendingMax = 3

	// uploadsMax also counts the objects that are in the bucket, and wait for the replies of the
	// bucket and the leader. They hold only their catalogues.
	uploadsMax = 12

	// An object waits for the earlier uploads if they have more than one in repeatedShare of its blocks.
	repeatedShare = 32
)

// pipeline builds objects and uploads several at a time, so that the link is not idle during the
// round trips that follow each object. It is used by one goroutine, which must call wait.
type pipeline struct {
	objects *Objects
	sending chan struct{} // has an element for each object that is being sent
	running []*upload     // oldest first

	mu struct {
		sync.Mutex
		failed map[ident.GroupID]error // the first failure of each group since the last wait

		// While uploads fail, only one runs at a time, because each may leave an orphan.
		failing bool
	}
}

// upload is an object on its way into the bucket and this node's index.
type upload struct {
	leaves map[leaf.Leaf]bool // of the blocks whose content it has
	done   chan struct{}
}

func newPipeline(h *Objects) *pipeline {
	p := &pipeline{objects: h, sending: make(chan struct{}, sendingMax)}
	p.mu.failed = map[ident.GroupID]error{}
	return p
}

// add starts the uploads of the live blocks of a group's frames, as a series of objects. It stops
// at a failure, which wait reports. It skips unreadable frames, so that they do not hold up the
// others, and returns the first such error.
func (p *pipeline) add(ctx context.Context, id ident.GroupID, frames []store.Frame) (damage error) {
	slices.SortFunc(frames, func(a, b store.Frame) int {
		return cmp.Or(
			cmp.Compare(a.Head.Volume, b.Head.Volume),
			cmp.Compare(a.Head.Point, b.Head.Point),
			cmp.Compare(a.Head.Slots[0].Slot, b.Head.Slots[0].Slot))
	})

	for len(frames) > 0 {
		p.awaitRunning(p.limit() - 1)
		if p.stopped(id) {
			break
		}

		builder := p.objects.newBuilder(id)
		object, n, err := builder.build(ctx, frames)
		builder.w.Close()
		if err != nil {
			p.objects.unpinAll(builder.pinned)
			p.fail(id, err)
			break
		}

		// An object can refer only to indexed ones, so it is built again once they are.
		if object != nil && p.repeatsRunning(object) {
			p.objects.unpinAll(builder.pinned)
			p.awaitRunning(0)
			continue
		}

		p.start(ctx, id, object, builder.pinned)
		frames = frames[n:]
		damage = cmp.Or(damage, builder.w.Damage)
	}

	return damage
}

// awaitRunning waits until at most n uploads are running, and forgets the oldest finished ones.
func (p *pipeline) awaitRunning(n int) {
	for ; len(p.running) > 0; p.running = slices.Delete(p.running, 0, 1) {
		if len(p.running) > n {
			<-p.running[0].done
		}

		select {
		case <-p.running[0].done:
		default:
			return
		}
	}
}

// repeatsRunning reports whether references to the running uploads would make o notably smaller.
func (p *pipeline) repeatsRunning(o *newObject) bool {
	if !p.objects.deduplicates() {
		return false
	}

	repeated := 0
	for block := range o.leaves {
		if slices.ContainsFunc(p.running, func(u *upload) bool { return u.leaves[block] }) {
			repeated++
		}
	}
	return repeated*repeatedShare > len(o.leaves)
}

// start uploads an object in the background, and then unpins the objects that it may refer to. o may
// be nil.
func (p *pipeline) start(ctx context.Context, id ident.GroupID, o *newObject, pinned []uint32) {
	h := p.objects
	p.sending <- struct{}{}
	if o == nil || p.stopped(id) {
		<-p.sending
		h.unpinAll(pinned)
		return
	}

	u := &upload{leaves: o.leaves, done: make(chan struct{})}
	p.running = append(p.running, u)

	go func() {
		defer close(u.done)
		defer h.unpinAll(pinned)
		h.s.LowerPriority()

		// The failure is recorded first, so that the next object does not run into the same timeout.
		err := h.send(ctx, o)
		if err != nil {
			p.fail(id, err)
		}
		<-p.sending
		if err != nil {
			return
		}

		if err := h.register(ctx, id, o); err != nil {
			p.fail(id, err)
			return
		}

		p.mu.Lock()
		defer p.mu.Unlock()
		p.mu.failing = false
	}()
}

func (p *pipeline) limit() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.failing {
		return 1
	}
	return uploadsMax
}

func (p *pipeline) fail(id ident.GroupID, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.failed[id] = cmp.Or(p.mu.failed[id], err)
	p.mu.failing = true
}

// stopped reports whether no further object of the group is uploaded before the next wait.
func (p *pipeline) stopped(id ident.GroupID) bool {
	p.mu.Lock()
	failed := p.mu.failed[id] != nil
	p.mu.Unlock()
	return failed || p.unreachable()
}

// unreachable reports whether an upload since the last wait could not reach the bucket.
func (p *pipeline) unreachable() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(p.mu.failed)), isUnreachable)
}

func isUnreachable(err error) bool {
	return errors.Is(err, storepack.ErrUnreachable) || errors.Is(err, bucket.ErrUnavailable)
}

// wait waits for all uploads, and returns the failures since its last call.
func (p *pipeline) wait() (err error) {
	p.awaitRunning(0)

	p.mu.Lock()
	defer p.mu.Unlock()
	for id, failure := range p.mu.failed {
		err = errors.Join(err, fmt.Errorf("group %s: %w", id, failure))
	}
	clear(p.mu.failed)
	return err
}

// send stores an object in the bucket and in the cache. Afterwards, o keeps only the part of its
// content that has the catalogue.
func (h *Objects) send(ctx context.Context, o *newObject) (err error) {
	if o.encrypted {
		if err := h.publishKey(ctx, o.key); err != nil {
			return err
		}
	}

	if o.ID, err = h.bucket.Put(ctx, o.content); err != nil {
		return err
	}

	for i := range o.catalogue.Frames {
		f := &o.catalogue.Frames[i]
		h.bucket.SetCached(o.ID, f.At, o.content[f.At:f.At+f.Len])
	}

	o.content = slices.Clone(o.content[o.Catalogue:])
	return nil
}

// register stores the second copy of the catalogue of an object that was sent, makes the cluster
// agree on the object, and waits until this node has indexed it.
func (h *Objects) register(ctx context.Context, id ident.GroupID, o *newObject) error {
	if err := h.bucket.PutCatalogue(ctx, o.ID, o.content); err != nil {
		return err
	}

	h.cacheCatalogue(o.ID, o.catalogue)
	no, err := h.bucket.Add(ctx, id, o.Object)
	if err != nil {
		h.dropCatalogue(o.ID)
		return err
	}

	return h.waitIndexed(ctx, no)
}
