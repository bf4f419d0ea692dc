package raftstore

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
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/pack"
)

// backlogPacks are the wire packs of a node; it takes no more of them while too much of what they had waits for the
// bucket, so that gateways keep what they have.
type backlogPacks struct {
	packStore
	store *store
}

// Put implements packStore.
func (s backlogPacks) Put(group ident.GroupID, id pack.ID, b []byte) error {
	if err := s.store.checkBacklog(); err != nil {
		return err
	}
	return s.packStore.Put(group, id, b)
}

// checkBacklog returns packs.ErrFull while too much waits for the bucket.
func (s *store) checkBacklog() error {
	c, ok := s.copies.(bucketCopies)
	if s.bucket == nil || !ok {
		return nil
	}
	_, wire := s.packs.Usage()
	stored := c.LocalBytes()
	if stored+wire <= s.opt.Bucket.LocalMax || stored <= s.opt.Bucket.LocalMax && !s.ingestBlocked() {
		return nil
	}
	stored += wire
	err := s.BucketErr()
	if err == nil {
		err = errors.New("the bucket takes them slowly")
	}
	return fmt.Errorf("%w: %d bytes of packs wait for the bucket, at most %d may: %w", packs.ErrFull, stored, s.opt.Bucket.LocalMax, err)
}

// ingestBlocked reports whether a point is not taken in because the bucket can not be reached, so that wire packs wait for it.
// Otherwise they wait for their commit: those of merged epochs may be more than LocalMax, and can not become fewer before.
func (s *store) ingestBlocked() bool {
	return slices.ContainsFunc(s.followed(), func(g ident.GroupID) bool { return errors.Is(s.copies.Err(g), storepack.ErrUnreachable) })
}

// bucketCopies is what copies offer whose store packs are in a bucket.
type bucketCopies interface {
	SetObjects(all []replica.BucketObject)
	ChangeObjects(changed []replica.BucketObject, gone []uint32)
	ObjectUse(follows func(ident.GroupID) bool, limit int) (replica.Objects, error)
	BucketErr() error
	LocalBytes() int64
	Untold() (groups int)
}

// BucketErr returns what keeps this node from using the bucket; nil if nothing does, or there is none.
func (s *store) BucketErr() error {
	if s.bucket == nil {
		return nil
	}
	err := s.bucket.Stats().Err
	if c, ok := s.copies.(bucketCopies); ok {
		if own := c.BucketErr(); own != nil {
			err = own
		}
	}
	return err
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
func (s *store) BucketUse() *BucketUse {
	if s.bucket == nil {
		return nil
	}
	u := &BucketUse{Stats: s.bucket.Stats(), Address: s.opt.Bucket.Address, BucketErr: s.BucketErr()}
	if c, ok := s.copies.(bucketCopies); ok {
		u.Waiting, u.Untold = c.LocalBytes(), c.Untold()
	}
	s.raft.Read(func(st *meta.State) {
		for _, o := range st.Objects.All() {
			u.Objects++
			u.Bytes += int64(o.Size)
		}
	})
	return u
}

// ProbeBucket writes, reads and deletes an object, and says what does not work. Without a bucket it is nil.
func (s *store) ProbeBucket(ctx context.Context) error {
	if s.bucket == nil {
		return nil
	}
	if _, err := s.bucket.identity(ctx); err != nil {
		return err
	}
	return s.bucket.Probe(ctx)
}
