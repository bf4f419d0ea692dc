package meta

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Limits on the records of machines and hosts.
const (
	MaxInventoryBytes = 128 << 10 // of one record
	MaxHosts          = 8192
)

// inventoryEntry is the record of a machine or a host. It keeps the bytes of its command, because
// builds may encode a message differently, and equal States must give equal snapshots. It is
// immutable.
type inventoryEntry[M proto.Message] struct {
	version uint64
	data    string
	decoded M
}

type (
	machineEntry = inventoryEntry[*rpc.MachineRecord]
	hostEntry    = inventoryEntry[*rpc.HostRecord]
)

func (e *inventoryEntry[M]) code(c *coder) {
	c.uvarint(&e.version)
	c.text(&e.data, MaxInventoryBytes)
}

func newMachineEntry(version uint64, data string) (machineEntry, error) {
	m := new(rpc.MachineRecord)
	err := proto.Unmarshal([]byte(data), m)
	m.Version = version
	return machineEntry{version, data, m}, err
}

func newHostEntry(version uint64, data string) (Subject, hostEntry, error) {
	m := new(rpc.HostRecord)
	err := proto.Unmarshal([]byte(data), m)
	m.Version = version
	return Subject{Role: m.GetRole(), Name: m.GetName()}, hostEntry{version, data, m}, err
}

// ChangeMachine replaces the record of a group's machine, unless the record or the group's term has
// changed since the leader checked the change.
type ChangeMachine struct {
	Group   ident.GroupID
	Term    uint64
	Version uint64       // of the record that is replaced; 0 if there is none
	Record  string       // an encoded rpc.MachineRecord, whose own version is ignored
	Session *OpenSession // granted in the same step, so that no group is fenced without a record of it; may be nil
}

func (*ChangeMachine) Kind() Kind { return KindChangeMachine }

func (m *ChangeMachine) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	c.uvarint(&m.Term)
	c.uvarint(&m.Version)
	c.text(&m.Record, MaxInventoryBytes)

	withSession := m.Session != nil
	if c.flag(&withSession); !withSession {
		return
	}
	if c.reading {
		m.Session = new(OpenSession)
	}

	m.Session.code(c)
}

func (m *ChangeMachine) apply(s *State, index uint64) (r Result) {
	g, err := s.group(m.Group)
	if err != nil {
		return Result{Err: err}
	}
	if g.term != m.Term || g.record.version != m.Version {
		return refuse(rpc.ErrExists, "another version of the record of group %s", g.name)
	}

	var newest uint64
	for _, other := range s.groups {
		newest = max(newest, other.record.version)
	}

	entry, err := newMachineEntry(newest+1, m.Record)
	if err != nil {
		return refuse(rpc.ErrBadRequest, "record of group %s: %v", g.name, err)
	}

	if m.Session != nil {
		if r = m.Session.apply(s, index); r.Err != nil {
			return r
		}
	}

	g.record = entry
	s.metadataVersion++
	return r
}

// MachineRecord returns the record of a group's machine, or nil. The caller must not modify it.
func (s *State) MachineRecord(id ident.GroupID) *rpc.MachineRecord {
	if g := s.groups[id]; g != nil {
		return g.record.decoded
	}
	return nil
}

// Retired reports whether an operator has retired the machine of a group.
func (s *State) Retired(id ident.GroupID) bool { return s.MachineRecord(id).GetRetirement() != nil }

// ChangeHost replaces the record of a host, unless it has changed since the leader checked the
// change.
type ChangeHost struct {
	Version uint64 // of the record that is replaced; 0 if there is none
	Record  string // an encoded rpc.HostRecord, whose own version is ignored
}

func (*ChangeHost) Kind() Kind { return KindChangeHost }

func (m *ChangeHost) code(c *coder) {
	c.uvarint(&m.Version)
	c.text(&m.Record, MaxInventoryBytes)
}

func (m *ChangeHost) apply(s *State, _ uint64) Result {
	host, entry, err := newHostEntry(m.Version+1, m.Record)
	switch {
	case err != nil:
		return refuse(rpc.ErrBadRequest, "record of a host: %v", err)
	case s.hosts[host].version != m.Version:
		return refuse(rpc.ErrExists, "another version of the record of %s", host)
	case m.Version == 0 && len(s.hosts) >= MaxHosts:
		return refuse(rpc.ErrFull, "%d hosts", MaxHosts)
	}

	s.hosts[host] = entry
	s.metadataVersion++
	return Result{}
}

// HostRecord returns the record of a gateway or a node, or nil. The caller must not modify it.
func (s *State) HostRecord(host Subject) *rpc.HostRecord { return s.hosts[host].decoded }

// HostRecords returns all records of hosts, sorted by role and name. The caller must not modify
// them.
func (s *State) HostRecords() (out []*rpc.HostRecord) {
	for _, e := range s.sortedHosts() {
		out = append(out, e.decoded)
	}
	return out
}

func (s *State) sortedHosts() []hostEntry {
	return sorted(s.hosts, func(a, b hostEntry) int {
		return cmp.Or(cmp.Compare(a.decoded.GetRole(), b.decoded.GetRole()), cmp.Compare(a.decoded.GetName(), b.decoded.GetName()))
	})
}

// recoverInventory gives s the newest record of each host, and of each of its groups, that one of
// the states has.
func (s *State) recoverInventory(states []*State) {
	for _, from := range states {
		for host, e := range from.hosts {
			if e.version > s.hosts[host].version {
				s.hosts[host] = e
			}
		}
		for id, old := range from.groups {
			if g := s.groups[id]; g != nil && old.record.version > g.record.version {
				g.record = old.record
			}
		}
	}
}

// machineRecord reads the record of the machine of the current group.
func (b *builder) machineRecord(c *coder) {
	var stored machineEntry
	stored.code(c)
	entry, err := newMachineEntry(stored.version, stored.data)
	if err != nil || b.g == nil || entry.version == 0 {
		c.fail("a machine record is malformed, or outside a group")
		return
	}
	b.g.record = entry
}

func (b *builder) hostRecord(c *coder) {
	var stored hostEntry
	stored.code(c)
	host, entry, err := newHostEntry(stored.version, stored.data)
	if err != nil || entry.version == 0 {
		c.fail("a host record is malformed")
		return
	}
	b.s.hosts[host] = entry
}
