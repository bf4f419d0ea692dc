package cloud

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/raftstore/manifest"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

const (
	objectsPerRound = 256 // number of objects that are deleted or banned in one batch
	bucketInterval  = time.Second
)

// Collector runs on the leader. It registers uploaded objects in the State and deletes those that
// nobody needs. An object moves through these states:
//
//	uploaded -Share-> registered <-MarkObjects-> condemned -deleteObjects-> deleted
//	uploaded -deleteOrphans-> banned, deleted
type Collector struct {
	raft    *consensus.Server
	reports *members.Reports
	bucket  *Bucket // nil: no bucket is configured
	fault   fault.Hook
	log     *slog.Logger
}

// NewCollector returns a Collector without a bucket, which refuses objects and deletes nothing.
// Open gives it one.
func NewCollector(raft *consensus.Server, reports *members.Reports, hook fault.Hook, log *slog.Logger) *Collector {
	return &Collector{raft: raft, reports: reports, fault: hook, log: log}
}

// Share implements peer.PeerServer. It registers an object after checking that it is in the
// leader's bucket.
func (k *Collector) Share(ctx context.Context, r *peer.ShareRequest) (*peer.ShareReply, error) {
	if err := k.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	o := meta.Object{Size: r.GetSize(), Catalogue: r.GetCatalogue(), Newest: r.GetNewest()}
	id, err := rpc.ToUUID(r.GetBucket())
	if err == nil {
		o.Group, err = rpc.ToGroup(r.GetGroup())
	}
	if err == nil {
		o.ID, err = rpc.ToPackID(r.GetId())
	}
	if err != nil {
		return nil, err
	}

	if err := k.bucket.checkObject(ctx, id, o); err != nil {
		return nil, fmt.Errorf("leader %s: %w", k.raft.Name(), err)
	}

	made, err := k.raft.Propose(&meta.AddObject{Bucket: id, Object: o})
	if err != nil {
		return nil, err
	}
	return &peer.ShareReply{Number: made.Object.Number}, nil
}

func contains(l []uint32, no uint32) bool {
	_, ok := slices.BinarySearch(l, no)
	return ok
}

// unanimous returns the objects that satisfy fits and that every node following their group has
// listed in a recent report. With everyNode, the other members must have listed them too. pick
// selects the list.
func (k *Collector) unanimous(s *meta.State, everyNode bool, pick func(members.ObjectReport) []uint32, fits func(meta.Object) bool) []meta.Object {
	listed, by := k.reports.ReportedObjects(pick)
	var out []meta.Object
	for _, no := range listed {
		o, ok := s.Objects.ByNumber(no)
		if ok && fits(o) && !slices.ContainsFunc(s.Members.All(), func(node meta.Node) bool {
			return (everyNode || s.Follows(node.Name, o.Group)) && !contains(by[node.ID], no)
		}) {
			out = append(out, o)
		}
	}
	return out
}

// groupsShare reports whether a group may refer to the objects of another. Any member may then need
// an object.
func groupsShare(s *meta.State) bool { return s.Level() >= meta.LevelReferences }

// MarkObjects returns the commands that condemn objects that no node references, and that spare
// condemned objects that a node does reference.
func (k *Collector) MarkObjects() []meta.Command {
	condemn, spare := &meta.MarkObjects{Mark: meta.Condemn}, &meta.MarkObjects{Mark: meta.Spare}
	k.raft.Read(func(s *meta.State) {
		dead := func(r members.ObjectReport) []uint32 { return r.Dead }
		for _, o := range k.unanimous(s, false, dead, func(o meta.Object) bool { return !o.Condemned }) {
			condemn.Numbers = append(condemn.Numbers, o.Number)
		}
		needed, _ := k.reports.ReportedObjects(func(r members.ObjectReport) []uint32 { return r.Needed })
		for _, no := range needed {
			if o, ok := s.Objects.ByNumber(no); ok && o.Condemned && !s.Deleted(o.Group) {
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

// Start deletes unneeded objects in the background until ctx ends, which it must when this node
// stops leading. The returned function waits for the goroutine to exit.
func (k *Collector) Start(ctx context.Context) (wait func()) {
	if k.bucket == nil {
		return func() {}
	}

	var wg sync.WaitGroup
	wg.Go(func() {
		looked, purged := time.Now(), map[ident.GroupID]bool{}
		for goOn := true; goOn; goOn = backoff.Sleep(ctx, bucketInterval) == nil {
			if err := k.bucket.assignIdentity(ctx); err != nil { // failed requests are reported by Store.BucketErr
				k.log.Debug("naming the bucket", "err", err)
			}

			purgeErr := k.purgeGroups(ctx, purged)
			deleteErr := k.deleteObjects(ctx, purged)
			err := errors.Join(purgeErr, deleteErr)
			if err == nil && time.Since(looked) >= k.bucket.config.OrphanInterval {
				err = k.deleteOrphans(ctx)
				looked = time.Now()
				clear(purged) // a lagging node may have uploaded a deleted group's manifest again
			}

			if err != nil && ctx.Err() == nil {
				k.log.Warn("cannot delete unreferenced objects from the bucket", "err", err)
			}
		}
	})

	return wg.Wait
}

// deleteObjects deletes the condemned objects that all nodes have confirmed, and removes them from
// the State. The next leader can safely repeat this after a crash: no node references them, and
// their names are never used again. The objects of a deleted group wait until it is purged, so that
// a recovery never finds a point without its content.
func (k *Collector) deleteObjects(ctx context.Context, purged map[ident.GroupID]bool) error {
	var todo []meta.Object
	k.raft.Read(func(s *meta.State) {
		confirmed := func(r members.ObjectReport) []uint32 { return r.Confirmed }
		todo = k.unanimous(s, groupsShare(s), confirmed, func(o meta.Object) bool {
			return o.Condemned && (!s.Deleted(o.Group) || purged[o.Group])
		})
	})
	return k.drop(ctx, todo)
}

// drop deletes up to objectsPerRound condemned objects, and removes them from the State. Those that
// a hold preserves stay in the bucket, and are deleted as orphans when it has ended.
func (k *Collector) drop(ctx context.Context, todo []meta.Object) error {
	todo = todo[:min(len(todo), objectsPerRound)]
	if len(todo) == 0 {
		return nil
	}
	if _, err := k.bucket.refreshIdentity(ctx); err != nil {
		return err
	}

	held, _, err := bucket.Hold{Bucket: k.bucket.remote}.LastObject(ctx)
	if err != nil {
		return err
	}

	drop := &meta.MarkObjects{Mark: meta.Drop}
	var failed error
	for _, o := range todo {
		if failed = k.fault(fault.BeforeObjectDelete); failed == nil && o.Number > held {
			failed = k.bucket.remote.Delete(ctx, o.ID)
		}
		if failed == nil {
			failed = k.fault(fault.AfterObjectDelete)
		}
		if failed != nil {
			break
		}
		drop.Numbers = append(drop.Numbers, o.Number)
	}

	if len(drop.Numbers) == 0 {
		return failed
	}

	_, err = k.raft.Propose(drop)
	return errors.Join(failed, err)
}

// errListFull ends a listing.
var errListFull = errors.New("enough objects were found")

// deleteOrphans deletes objects that were uploaded but never registered. It bans them first, so
// that they cannot be registered in the meantime.
func (k *Collector) deleteOrphans(ctx context.Context) error {
	if _, err := k.bucket.refreshIdentity(ctx); err != nil {
		return err
	}
	if err := k.bucket.checkGroupsKnown(ctx); err != nil { // apparent orphans may be all that is left of a group
		return err
	}
	if _, held, err := (bucket.Hold{Bucket: k.bucket.remote}).LastObject(ctx); err != nil || held { // or of dropped points
		return err
	}

	ban := &meta.BanObjects{}
	err := k.bucket.remote.List(ctx, func(f bucket.ListedObject) error {
		if f.Age < k.bucket.config.OrphanAge || consensus.View(k.raft, func(s *meta.State) bool { return s.Objects.Has(f.ID) }) {
			return nil
		}
		if ban.IDs = append(ban.IDs, f.ID); len(ban.IDs) == objectsPerRound {
			return errListFull
		}
		return nil
	})
	if err != nil && !errors.Is(err, errListFull) || len(ban.IDs) == 0 {
		return err
	}

	r, err := k.raft.Propose(ban)
	if err != nil {
		return err
	}
	return k.deleteBanned(ctx, r.Banned)
}

func (k *Collector) deleteBanned(ctx context.Context, ids []pack.ID) error {
	for _, id := range ids {
		if err := k.bucket.remote.Delete(ctx, id); err != nil {
			return err
		}
	}
	k.log.Info("unreferenced objects were deleted from the bucket", "count", len(ids))
	return nil
}

// purgeGroups removes the manifests of deleted groups from the bucket, and adds those groups to
// purged. In a cluster whose groups cannot share objects, it also deletes their objects, because
// older nodes do not report on a deleted group.
func (k *Collector) purgeGroups(ctx context.Context, purged map[ident.GroupID]bool) error {
	deleted := slices.DeleteFunc(consensus.View(k.raft, (*meta.State).DeletedGroups), func(g ident.GroupID) bool { return purged[g] })
	if len(deleted) == 0 {
		return nil
	}

	withManifest, err := manifest.Groups(ctx, k.bucket)
	if err != nil {
		return err
	}

	for _, g := range deleted {
		if slices.Contains(withManifest, g) {
			if err := manifest.Delete(ctx, k.bucket, g); err != nil {
				return err
			}
		}

		var objects []meta.Object
		k.raft.Read(func(s *meta.State) {
			if !groupsShare(s) {
				objects = s.Objects.Of(g)
			}
		})

		for some := range slices.Chunk(objects, objectsPerRound) {
			if err := k.drop(ctx, some); err != nil {
				return err
			}
		}

		purged[g] = true
	}

	return nil
}
