package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// backlogPacks are the wire packs of a node; it takes no more of them while too much of what they had waits for the
// bucket, so that gateways keep what they have.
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

// CheckBacklog returns packs.ErrFull while too much waits for the bucket.
func (s *Store) CheckBacklog() error {
	if s.bucket == nil {
		return nil
	}
	_, wire := s.Packs.Usage()
	stored, limit := s.Copies.LocalBytes(), s.bucket.Config().LocalMax
	if stored+wire <= limit || stored <= limit && !s.ingestBlocked() {
		return nil
	}
	stored += wire
	err := s.BucketErr()
	if err == nil {
		err = errors.New("the bucket takes them slowly")
	}
	return fmt.Errorf("%w: %d bytes of packs wait for the bucket, at most %d may: %w", packs.ErrFull, stored, limit, err)
}

// ingestBlocked reports whether a point is not taken in because the bucket can not be reached, so that wire packs wait for it.
// Otherwise they wait for their commit: those of merged epochs may be more than LocalMax, and can not become fewer before.
func (s *Store) ingestBlocked() bool {
	return slices.ContainsFunc(s.Followed(), func(g ident.GroupID) bool { return errors.Is(s.Copies.Err(g), storepack.ErrUnreachable) })
}

// BucketErr returns what keeps this node from using the bucket; nil if nothing does, or there is none.
func (s *Store) BucketErr() error {
	if s.bucket == nil {
		return nil
	}
	if err := s.Copies.BucketErr(); err != nil {
		return err
	}
	return s.bucket.Stats().Err
}

// BucketUse is what a node does with its bucket.
type BucketUse struct {
	bucket.Stats
	Address string
	Objects int   // that the cluster has there
	Bytes   int64 // their size
	Waiting int64 // bytes of content on this node that is not there yet
	Untold  int   // groups whose newest point the bucket does not tell of yet, of those that this node puts there

	BucketErr error // what keeps the node from using it; nil: nothing
}

// BucketUse returns what this node does with the bucket; nil if it has none. It makes no call.
func (s *Store) BucketUse() *BucketUse {
	if s.bucket == nil {
		return nil
	}
	u := &BucketUse{Stats: s.bucket.Stats(), Address: s.bucket.Config().Address, BucketErr: s.BucketErr()}
	u.Waiting, u.Untold = s.Copies.LocalBytes(), s.Copies.Untold()
	s.raft.Read(func(st *meta.State) {
		for _, o := range st.Objects.All() {
			u.Objects++
			u.Bytes += int64(o.Size)
		}
	})
	return u
}

// ProbeBucket writes, reads and deletes an object, and says what does not work. Without a bucket it is nil.
func (s *Store) ProbeBucket(ctx context.Context) error {
	if s.bucket == nil {
		return nil
	}
	return s.bucket.Probe(ctx)
}

// HasBucket reports whether a bucket is configured.
func (s *Store) HasBucket() bool { return s.bucket != nil }

// quotaPacks are the wire packs of a node; it takes no more of a group whose points have here what the group's quota allows.
// Each replica decides by what it has itself, so a group stops when a quorum of its replicas is at the quota. What is on its
// way then comes on top: packs that were stored before they are taken in.
type quotaPacks struct {
	packStore
	store *Store
}

// Put implements packStore. A pack that is here already is not refused.
func (s quotaPacks) Put(group ident.GroupID, id pack.ID, b []byte) error {
	if err := s.store.checkQuota(group); err != nil && !s.Has(id) {
		return err
	}
	return s.packStore.Put(group, id, b)
}

// StoredBytes returns how many bytes of store packs a group's points take on this node; 0 while that is not known.
func (s *Store) StoredBytes(group ident.GroupID) uint64 {
	if bytes, known := s.Copies.StoredBytes(group); known {
		return uint64(max(bytes, 0))
	}
	return 0
}

func (s *Store) hasQuota(group ident.GroupID) bool {
	return consensus.View(s.raft, func(st *meta.State) bool { return st.QuotaOf(group) > 0 })
}

// checkQuota returns rpc.ErrQuota while the group has here what it may.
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
	return fmt.Errorf("%w: points of group %s hold %d bytes on node %s, %d are allowed; raise the quota, delete snapshots or shorten retention",
		rpc.ErrQuota, name, stored, s.raft.Name(), quota)
}

// DiskSpace is the size of the file system under a folder and what is free on it, in bytes; zeroes when it can not be asked.
func DiskSpace(dir string) (size, free uint64) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, 0
	}
	return st.Blocks * uint64(st.Bsize), st.Bavail * uint64(st.Bsize)
}

// What is kept back of a disk, and how large a segment of Raft's log is, of which one and an eighth more is kept back.
const (
	reserveDivisor  = 8 // of the file system is the reserve at most
	segmentDivisor  = 8 // of the reserve
	segmentBytesMin = 1 << 20
	segmentBytesMax = 16 << 20
)

// reserveOf is how much of a file system of that size is left free when so much is wanted: no more than a fraction of it, so that a
// small disk has room for what it is there for. 0: the size is not known.
func reserveOf(want int64, size uint64) int64 {
	if size == 0 {
		return want
	}
	return min(want, int64(size/reserveDivisor))
}

// Reserve is what a node with Options.ReserveBytes leaves free of the file system of dir.
func Reserve(dir string, reserveBytes int64) int64 {
	size, _ := DiskSpace(dir)
	return reserveOf(reserveBytes, size)
}

// SegmentBytes is the size of the segments of Raft's log beside a reserve, bytes.
func SegmentBytes(reserve int64) int {
	if reserve <= 0 {
		return segmentBytesMax
	}
	return int(min(max(reserve/segmentDivisor, segmentBytesMin), segmentBytesMax))
}
