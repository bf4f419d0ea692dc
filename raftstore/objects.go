package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	objectsPerReport = 4096
	objectsPerRound  = 256 // that are deleted, or banned, at a time
	bucketInterval   = time.Second
)

// objectNews is what was agreed on objects of the bucket and not told to the node's copy yet.
type objectNews struct {
	all     bool // changed is everything
	changed []replica.SharedObject
	gone    []uint32
}

func sharedObject(o meta.Object) replica.SharedObject {
	return replica.SharedObject{Group: o.Group, Condemned: o.Condemned, Object: storepack.Object{
		Pack: o.Number | storepack.Shared, ID: o.ID, Size: o.Size, Catalogue: o.Catalogue, Newest: o.Newest}}
}

func (w *objectNews) agreed(s *meta.State, r meta.Result) {
	if r.Object.Number != 0 && !r.Repeat {
		w.changed = append(w.changed, sharedObject(r.Object))
	}
	for _, no := range r.Marked {
		if o, ok := s.Object(no); ok {
			w.changed = append(w.changed, sharedObject(o))
		} else {
			w.gone = append(w.gone, no|storepack.Shared)
		}
	}
}

func (w *objectNews) restored(s *meta.State) {
	*w = objectNews{all: true}
	for _, o := range s.Objects() {
		w.changed = append(w.changed, sharedObject(o))
	}
}

func (w *objectNews) deliver(to follower) {
	c, ok := to.(sharedCopies)
	switch {
	case !ok:
	case w.all:
		c.SetObjects(w.changed)
	case len(w.changed)+len(w.gone) > 0:
		c.ChangeObjects(w.changed, w.gone)
	}
	*w = objectNews{}
}

// Share implements peer.PeerServer. The leader looks itself whether the object is in the bucket, before it proposes it.
func (s *server) Share(ctx context.Context, r *peer.ShareRequest) (*peer.ShareReply, error) {
	if err := s.requireLeader(ctx); err != nil {
		return nil, err
	}
	o := meta.Object{Size: r.GetSize(), Catalogue: r.GetCatalogue(), Newest: r.GetNewest()}
	id, err := rpc.ToUUID(r.GetBucket())
	if err == nil {
		o.Group, err = toGroup(r.GetGroup())
	}
	if err == nil {
		o.ID, err = toPackID(r.GetId())
	}
	if err != nil {
		return nil, err
	}
	if err := s.requireLevel(ctx, levelObjects); err != nil {
		return nil, err
	}
	err = s.shared.holds(ctx, id, o)
	var sealed bool
	if err == nil {
		sealed, err = s.shared.sealed(ctx, o)
	}
	if err != nil {
		return nil, fmt.Errorf("leader %s: %w", s.opt.Name, err)
	}
	if sealed {
		if err := s.requireLevel(ctx, levelSealed); err != nil {
			return nil, err
		}
	}
	made, err := s.propose(&meta.AddObject{Bucket: id, Object: o})
	if err != nil {
		return nil, err
	}
	return &peer.ShareReply{Number: made.Object.Number}, nil
}

// holds looks whether the bucket of the identity, which must be this node's, has an object whole.
func (p *sharedPacks) holds(ctx context.Context, id ident.UUID, o meta.Object) error {
	if p == nil {
		return fmt.Errorf("%w: no bucket is configured here; all nodes need the same", rpc.ErrBadRequest)
	}
	own, err := p.identity(ctx)
	if err != nil {
		return err
	}
	if own != id {
		return fmt.Errorf("%w: bucket %s, here %s is configured; all nodes need the same", rpc.ErrForeign, id, own)
	}
	size, err := p.Stat(ctx, o.ID)
	if errors.Is(err, bucket.ErrNotFound) {
		return fmt.Errorf("%w: object %s is not in the bucket", rpc.ErrMissing, o.ID)
	}
	if err == nil && size != int64(o.Size) {
		return fmt.Errorf("%w: object %s has %d bytes in the bucket, want %d", rpc.ErrMissing, o.ID, size, o.Size)
	}
	return err
}

// sealed looks whether an object is encrypted, which nodes of older builds take for damage.
func (p *sharedPacks) sealed(ctx context.Context, o meta.Object) (bool, error) {
	n := uint32(storepack.FrameTypeBytes)
	if o.Catalogue > o.Size || o.Size-o.Catalogue < n {
		return false, fmt.Errorf("%w: object %s of %d bytes has no catalogue at %d", rpc.ErrBadRequest, o.ID, o.Size, o.Catalogue)
	}
	head, err := p.Bucket.Fetch(ctx, o.ID, o.Catalogue, n)
	return err == nil && storepack.IsBound(head), err
}

// reportObjects adds to a report which objects nothing here refers to.
func (n *Node) reportObjects(r *peer.ReportReply) {
	c, ok := n.copies.(sharedCopies)
	if !ok || n.shared == nil {
		return
	}
	follows := map[ident.GroupID]bool{}
	for _, g := range view(n.fsm, (*meta.State).Groups) {
		follows[g.ID] = view(n.fsm, func(s *meta.State) bool { return s.Follows(n.opt.Name, g.ID) })
	}
	u, err := c.ObjectUse(func(g ident.GroupID) bool { return follows[g] }, objectsPerReport)
	if err != nil {
		n.log.Error("use of objects of the bucket", "err", err)
		return
	}
	r.DeadObjects, r.ConfirmedObjects, r.NeededObjects = numbers(u.Dead), numbers(u.Confirmed), numbers(u.Needed)
}

func numbers(packs []uint32) []uint32 {
	out := make([]uint32, len(packs))
	for i, no := range packs {
		out[i] = no &^ storepack.Shared
	}
	return out
}

// objectReport is what a node has said of objects. The slices ascend.
type objectReport struct{ dead, confirmed, needed []uint32 }

func readObjects(r *peer.ReportReply) objectReport {
	sorted := func(l []uint32) []uint32 {
		l = slices.Clone(l[:min(len(l), objectsPerReport)])
		slices.Sort(l)
		return l
	}
	return objectReport{sorted(r.GetDeadObjects()), sorted(r.GetConfirmedObjects()), sorted(r.GetNeededObjects())}
}

func contains(l []uint32, no uint32) bool {
	_, ok := slices.BinarySearch(l, no)
	return ok
}

// objectsSaid returns what some node that answers has said of objects, and what a node has, by server ID.
func (h *house) objectsSaid(pick func(objectReport) []uint32) (any []uint32, by map[string][]uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	by = make(map[string][]uint32, len(h.reports))
	for id, r := range h.reports {
		if _, silent := h.silentSince[id]; silent {
			continue
		}
		by[id] = pick(r.objects)
		any = append(any, by[id]...)
	}
	slices.Sort(any)
	return slices.Compact(any), by
}

// unanimous lists the objects of which all nodes that follow their group have said the same, and have said it lately.
func (n *Node) unanimous(s *meta.State, pick func(objectReport) []uint32, fits func(meta.Object) bool) []meta.Object {
	any, by := n.house.objectsSaid(pick)
	var out []meta.Object
	for _, no := range any {
		o, ok := s.Object(no)
		if !ok || !fits(o) {
			continue
		}
		all := true
		for _, node := range s.Nodes() {
			if s.Follows(node.Name, o.Group) && !contains(by[node.ID], no) {
				all = false
			}
		}
		if all {
			out = append(out, o)
		}
	}
	return out
}

// markObjects condemns objects that no node refers to, and spares condemned ones that one does refer to.
func (n *Node) markObjects() []meta.Command {
	condemn, spare := &meta.MarkObjects{Mark: meta.Condemn}, &meta.MarkObjects{Mark: meta.Spare}
	n.fsm.read(func(s *meta.State) {
		dead := func(r objectReport) []uint32 { return r.dead }
		for _, o := range n.unanimous(s, dead, func(o meta.Object) bool { return !o.Condemned }) {
			condemn.Numbers = append(condemn.Numbers, o.Number)
		}
		needed, _ := n.house.objectsSaid(func(r objectReport) []uint32 { return r.needed })
		for _, no := range needed {
			if o, ok := s.Object(no); ok && o.Condemned {
				spare.Numbers = append(spare.Numbers, no)
			}
		}
	})
	var cmds []meta.Command
	for _, m := range []*meta.MarkObjects{condemn, spare} {
		if len(m.Numbers) > 0 {
			cmds = append(cmds, m)
		}
	}
	return cmds
}

// keepBucket deletes from the bucket, while this node leads, what is not needed any more. The function that it returns
// waits until that has ended.
func (n *Node) keepBucket(ctx context.Context) (wait func()) {
	if n.shared == nil {
		return func() {}
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		looked := time.Now()
		for goOn := true; goOn; goOn = sleep(ctx, bucketInterval) {
			if err := n.shared.name(ctx); err != nil { // calls that fail show in BucketErr
				n.log.Debug("naming the bucket", "err", err)
			}
			err := n.deleteObjects(ctx)
			if err == nil && time.Since(looked) >= n.opt.Bucket.strayEvery {
				err = n.deleteStrays(ctx)
				looked = time.Now()
			}
			if err != nil && ctx.Err() == nil {
				n.log.Warn("deleting from the bucket", "err", err)
			}
		}
	})
	return wg.Wait
}

// deleteObjects deletes condemned objects that all nodes have confirmed, and has them forgotten. After a crash the next
// leader does it again: no node refers to them, and nobody stores anything under their names.
func (n *Node) deleteObjects(ctx context.Context) error {
	var todo []meta.Object
	n.fsm.read(func(s *meta.State) {
		confirmed := func(r objectReport) []uint32 { return r.confirmed }
		todo = n.unanimous(s, confirmed, func(o meta.Object) bool { return o.Condemned })
	})
	todo = todo[:min(len(todo), objectsPerRound)]
	if len(todo) == 0 {
		return nil
	}
	if _, err := n.shared.identityNow(ctx); err != nil {
		return err
	}
	drop := &meta.MarkObjects{Mark: meta.Drop}
	var failed error
	for _, o := range todo {
		if failed = n.opt.fault(stepUnlift); failed == nil {
			failed = n.shared.Delete(ctx, o.ID)
		}
		if failed == nil {
			failed = n.opt.fault(stepUnlifted)
		}
		if failed != nil {
			break
		}
		drop.Numbers = append(drop.Numbers, o.Number)
	}
	if len(drop.Numbers) == 0 {
		return failed
	}
	_, err := n.propose(drop)
	return errors.Join(failed, err)
}

// errEnough ends a listing.
var errEnough = errors.New("enough objects were found")

// deleteStrays deletes objects that were stored and never agreed on. They are banned first, so that nobody can agree on
// them meanwhile.
func (n *Node) deleteStrays(ctx context.Context) error {
	if _, err := n.shared.identityNow(ctx); err != nil {
		return err
	}
	if err := n.shared.forgotten(ctx); err != nil { // what looks like strays may be all that is left of a group
		return err
	}
	ban := &meta.BanObjects{}
	err := n.shared.List(ctx, func(f bucket.Found) error {
		if f.Age < n.opt.Bucket.strayAge || view(n.fsm, func(s *meta.State) bool { return s.KnowsObject(f.ID) }) {
			return nil
		}
		if ban.IDs = append(ban.IDs, f.ID); len(ban.IDs) == objectsPerRound {
			return errEnough
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) || len(ban.IDs) == 0 {
		return err
	}
	if err := n.requireLevel(ctx, levelObjects); err != nil {
		return err
	}
	r, err := n.propose(ban)
	if err != nil {
		return err
	}
	return n.deleteBanned(ctx, r.Banned)
}

func (n *Node) deleteBanned(ctx context.Context, ids []pack.ID) error {
	for _, id := range ids {
		if err := n.shared.Delete(ctx, id); err != nil {
			return err
		}
	}
	n.log.Info("objects that nobody needs were deleted from the bucket", "count", len(ids))
	return nil
}
