package raftstore

import (
	"context"
	"errors"
	"log/slog"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/replica"
)

// store owns the content in the data folder, and says whether there is room for more. It reads the State, and proposes nothing.
type store struct {
	raft   *consensus.Server
	remote *remoteReplicas
	bucket *clusterBucket // nil: no bucket is configured
	opt    *Options
	folder *consensus.Folder

	keys    *keys.Ring // nil: nothing here is, or ever was, encrypted
	packs   *packs.Store
	deleter *packDeleter
	copies  copies
}

// StoreUsage is what the data folder of a node has.
type StoreUsage struct {
	WirePacks     int   // packs as gateways sent them, until every replica has taken them in
	WirePackBytes int64 // their size
	LandingBytes  int64 // files of the log that has the small ones of them

	replica.Usage // store packs
}

// StoreUsage returns what this node's data folder has. It reads no disk.
func (s *store) StoreUsage() StoreUsage {
	u := StoreUsage{Usage: s.copies.Usage()}
	u.WirePacks, u.WirePackBytes = s.packs.Usage()
	u.LandingBytes = s.packs.LandingBytes()
	return u
}

// verified returns the number of the newest point of a group that this node has taken in and verified.
func (s *store) verified(group ident.GroupID) uint64 {
	p := s.copies.Verified(group)
	if p.IsZero() {
		return 0
	}
	return consensus.View(s.raft, func(st *meta.State) uint64 { return st.Number(p) })
}

// followed lists the groups of which this node keeps a copy.
func (s *store) followed() []ident.GroupID {
	return consensus.View(s.raft, func(st *meta.State) []ident.GroupID { return st.FollowedBy(s.raft.Name()) })
}

// empty reports whether the node has no point.
func (s *store) empty() bool {
	c, ok := s.copies.(interface{ Empty() bool })
	return !ok || c.Empty()
}

// leaver is what copies offer that wait for room on a full disk.
type leaver interface{ Leave() }

func (s *store) open(ctx context.Context, log *slog.Logger) (err error) {
	if s.keys, err = openKeys(ctx, s.folder.Path("keys"), s.opt.Encryption, log); err != nil {
		return err
	}
	s.packs, err = packs.Open(s.folder.Path("packs"), packs.Options{
		BytesMax: s.opt.PackBytesMax, ReserveBytes: s.opt.ReserveBytes, Keys: s.keys, Logger: log,
	})
	if err != nil {
		return err
	}
	if err := s.checkWirePackKeys(); err != nil {
		return err
	}
	if s.deleter, err = openPackDeleter(s.folder.Path("freed"), quotaPacks{backlogPacks{s.packs, s}, s}, log); err != nil {
		return err
	}
	s.copies, err = s.opt.copies(s)
	return err
}

// stopWaitingForSpace has nobody wait any more for room on a full disk for the snapshot index: calls that are answered would, and the
// stop for them. With room nothing changes.
func (s *store) stopWaitingForSpace() {
	if c, ok := s.copies.(leaver); ok {
		c.Leave()
	}
}

// close closes as much as was opened.
func (s *store) close() (err error) {
	if s.copies != nil {
		err = s.copies.Close()
	}
	if s.deleter != nil {
		s.deleter.close()
	}
	if s.packs != nil {
		err = errors.Join(err, s.packs.Close())
	}
	return err
}
