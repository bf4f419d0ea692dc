package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/replicate/pack"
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
