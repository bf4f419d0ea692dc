package meta

import (
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// SetQuota limits the bytes that a group's points may occupy on each replica. Zero means no limit.
// Data that already exceeds the quota is kept, but the replica accepts no more packs for the group.
type SetQuota struct {
	Group ident.GroupID
	Bytes uint64
}

func (*SetQuota) Kind() Kind { return KindSetQuota }

func (m *SetQuota) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	c.uvarint(&m.Bytes)
}

func (m *SetQuota) apply(s *State, _ uint64) Result {
	g, err := s.group(m.Group)
	if err != nil {
		return Result{Err: err}
	}
	if g.lock.days > 0 {
		return refuse(rpc.ErrInUse, "group %s is locked: its quota is set with the lock, at a provider node", g.name)
	}
	s.setQuota(m.Group, m.Bytes)
	return Result{}
}

func (s *State) setQuota(id ident.GroupID, bytes uint64) {
	s.metadataVersion++
	delete(s.quotas, id)
	if bytes > 0 {
		s.quotas[id] = bytes
	}
}

// QuotaOf returns the quota of a group in bytes, or 0 if it has none.
func (s *State) QuotaOf(id ident.GroupID) uint64 { return s.quotas[id] }
