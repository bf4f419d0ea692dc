package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// backlogPacks refuses wire packs while too much content is waiting for upload to the bucket. The
// gateways then keep their data.
type backlogPacks struct {
	packStore
	store *Store
}

// Put implements packStore.
func (s backlogPacks) Put(group ident.GroupID, id pack.ID, b []byte) error {
	if err := s.store.CheckBacklog(); err != nil {
		return err
	}
	return s.packStore.Put(group, id, b)
}

// CheckSpace implements packStore.
func (s backlogPacks) CheckSpace(group ident.GroupID, bytes int64) error {
	return cmp.Or(s.store.CheckBacklog(), s.packStore.CheckSpace(group, bytes))
}

// CheckBacklog returns packs.ErrFull while too much content is waiting for upload to the bucket.
// The content from before the switch to the bucket does not count.
func (s *Store) CheckBacklog() error {
	if s.bucket == nil {
		return nil
	}

	_, wire := s.Packs.Usage()
	stored, limit := s.Copies.BacklogBytes(), s.bucket.Config().LocalMax
	if stored+wire <= limit || stored <= limit && !s.ingestBlocked() {
		return nil
	}

	stored += wire
	err := s.BucketErr()
	if err == nil {
		err = errors.New("the bucket accepts them too slowly")
	}
	return fmt.Errorf("%w: %w: %d bytes of packs are waiting for the bucket, and the limit is %d: %w",
		rpc.ErrAtLimit, packs.ErrFull, stored, limit, err)
}

// ingestBlocked reports whether a point cannot be ingested because the bucket is unreachable. Only
// then do wire packs count as backlog. Otherwise they are waiting for their commit: the packs of
// merged epochs can exceed LocalMax, and cannot be released before it.
func (s *Store) ingestBlocked() bool {
	return slices.ContainsFunc(s.LocalGroups(), func(g ident.GroupID) bool { return errors.Is(s.Copies.Err(g), storepack.ErrUnreachable) })
}

// BucketErr returns the error that keeps this node from using the bucket. It is nil if no bucket is
// configured.
func (s *Store) BucketErr() error {
	if s.bucket == nil {
		return nil
	}
	if err := s.Copies.BucketErr(); err != nil {
		return err
	}
	return s.bucket.Stats().Err
}

// BucketUse describes a node's use of its bucket.
type BucketUse struct {
	bucket.Stats
	Address string
	Objects int   // number of the cluster's objects in the bucket
	Bytes   int64 // their size
	Waiting int64 // bytes of content on this node that are not uploaded yet
	Untold  int   // groups that this node uploads and whose newest point is not in the manifest yet

	BucketErr error // the error that keeps the node from using the bucket, if any
}

// BucketUse returns this node's use of the bucket, or nil if none is configured. It sends no
// request.
func (s *Store) BucketUse() *BucketUse {
	if s.bucket == nil {
		return nil
	}
	u := &BucketUse{Stats: s.bucket.Stats(), Address: s.bucket.Config().Address, BucketErr: s.BucketErr()}
	u.Waiting, u.Untold = s.Copies.LocalBytes(), s.Copies.PendingManifests()
	s.raft.Read(func(st *meta.State) { u.Objects, u.Bytes = st.Objects.Usage() })
	return u
}

// ProbeBucket writes, reads and deletes a test object. It returns nil if no bucket is configured.
func (s *Store) ProbeBucket(ctx context.Context) error {
	if s.bucket == nil {
		return nil
	}
	return s.bucket.Probe(ctx)
}

// HasBucket reports whether a bucket is configured.
func (s *Store) HasBucket() bool { return s.bucket != nil }

// quotaPacks refuses wire packs of a group that has reached its quota on this node. Each replica
// decides by its own usage, so a group stops when a quorum of its replicas is at the quota. Packs
// that are already stored but not yet ingested can exceed the quota.
type quotaPacks struct {
	packStore
	store *Store
}

// Put implements packStore. A pack that is already stored is not refused.
func (s quotaPacks) Put(group ident.GroupID, id pack.ID, b []byte) error {
	if err := s.store.checkQuota(group); err != nil && !s.Has(id) {
		return err
	}
	return s.packStore.Put(group, id, b)
}

// CheckSpace implements packStore.
func (s quotaPacks) CheckSpace(group ident.GroupID, bytes int64) error {
	return cmp.Or(s.store.checkQuota(group), s.packStore.CheckSpace(group, bytes))
}

// StoredBytes returns how many bytes of store packs a group's points take on this node, or 0 while
// that is unknown.
func (s *Store) StoredBytes(group ident.GroupID) uint64 {
	if bytes, known := s.Copies.StoredBytes(group); known {
		return uint64(max(bytes, 0))
	}
	return 0
}

func (s *Store) hasQuota(group ident.GroupID) bool {
	return consensus.View(s.raft, func(st *meta.State) bool { return st.QuotaOf(group) > 0 })
}

// journalPolicy returns what the State demands of a group's journal. The points that only the
// journal keeps count toward a quota, so it gives them up from nine tenths of the quota on. Under a
// minimum retention it keeps them, because a gateway can set the quota.
func (s *Store) journalPolicy(group ident.GroupID) replica.JournalPolicy {
	policy := replica.JournalPolicy{Known: s.raft.CaughtUp()}
	var quota uint64
	s.raft.Read(func(st *meta.State) {
		if st.Follows(s.raft.Name(), group) {
			policy.Length = st.JournalOf(group)
		}
		policy.Protected = st.MinimumDays() > 0
		quota = st.QuotaOf(group)
	})

	policy.NearQuota = quota > 0 && s.StoredBytes(group) >= quota/10*9
	return policy
}

// mayBeLocked reports whether a group has a retention lock, or the node has not applied enough of
// the log to know.
func (s *Store) mayBeLocked(group ident.GroupID) bool {
	return !s.raft.CaughtUp() || s.hasLock(group)
}

func (s *Store) hasLock(group ident.GroupID) bool {
	return consensus.View(s.raft, func(st *meta.State) bool { return st.HasLock(group) })
}

// checkQuota returns rpc.ErrQuota if the group has reached its quota on this node.
func (s *Store) checkQuota(group ident.GroupID) error {
	quota, name := consensus.Try(s.raft, func(st *meta.State) (uint64, string) {
		quota := st.QuotaOf(group)
		if quota == 0 {
			return 0, ""
		}
		g, err := st.Group(group)
		if err != nil {
			return 0, ""
		}
		return quota, g.GatewayName + "/" + g.Name
	})
	if quota == 0 {
		return nil
	}

	stored := s.StoredBytes(group)
	if stored < quota {
		return nil
	}

	return fmt.Errorf("%w: points of group %s hold %d bytes on node %s, %d are allowed; raise the quota, delete snapshots or shorten retention at a node",
		rpc.ErrQuota, name, stored, s.raft.Name(), quota)
}

// DiskSpace returns the size and the free space of the file system of dir, in bytes. Both are 0 if
// they are unknown.
func DiskSpace(dir string) (size, free uint64) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0
	}
	return st.Blocks * uint64(st.Bsize), st.Bavail * uint64(st.Bsize)
}

// Limits of the segments of the Raft log. The log keeps back another 9/8 of a segment.
const (
	segmentDivisor  = 8 // a segment is the reserve divided by this
	segmentBytesMin = 1 << 20
	segmentBytesMax = 16 << 20
)

// SegmentBytes returns the size of the Raft log's segments for a node with the given reserve.
func SegmentBytes(reserve int64) int {
	if reserve <= 0 {
		return segmentBytesMax
	}
	return int(min(max(reserve/segmentDivisor, segmentBytesMin), segmentBytesMax))
}

// keyedPacks verifies bulk packs with the leaf key of their group.
type keyedPacks struct {
	*packs.Store
	raft *consensus.Server
}

// Put implements packStore.
func (s keyedPacks) Put(group ident.GroupID, id pack.ID, b []byte) error {
	if !pack.IsBulk(b) {
		return s.Store.Put(group, id, b)
	}

	key := consensus.View(s.raft, func(st *meta.State) leaf.Key { return st.LeafKeyOf(group) })
	s.LeafKeys.Add(key)
	err := s.Store.Put(group, id, b)

	// A gateway can learn the key before a follower does, and must then try again.
	if errors.Is(err, pack.ErrCorrupt) && key.IsZero() && !s.raft.Leading() {
		return fmt.Errorf("%w: node %s may lack the leaf key: %s", rpc.ErrNoQuorum, s.raft.Name(), err.Error())
	}
	return err
}
