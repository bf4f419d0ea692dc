package members

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/pack"
)

// Limits on the size of one report. Any remainder is sent in later reports.
const (
	OrphansPerReport = 4096
	ObjectsPerReport = 4096
)

// Reports collects the members' reports and holds the latest one of each. Apart from the State,
// this is all that a leader knows about the other nodes. It is safe for concurrent use.
type Reports struct {
	raft      *consensus.Server
	peers     *port.Peers
	contacts  *contact.Tracker
	discovery *consensus.Discovery
	report    func(only ident.GroupID) *peer.ReportReply // returns this node's report
	clock     func() time.Time
	log       *slog.Logger

	mu   sync.Mutex
	last map[string]Report // by server ID; kept while a node is unreachable

	unreachableSince map[string]time.Time // by server ID; only unreachable nodes
}

// Report is the status that a node has reported.
type Report struct {
	verified map[ident.GroupID]uint64
	shown    map[ident.GroupID][]uint64
	gaps     map[ident.GroupID]gaps
	groups   map[ident.GroupID]*peer.GroupReport
	orphans  []pack.ID
	level    uint32
	format   uint32
	objects  ObjectReport

	Stored                          map[ident.GroupID]uint64
	DiskBytes, FreeBytes, PackBytes uint64
	keepLastSet                     bool
	Full                            bool // the node refuses packs for lack of space
	BucketFails                     bool
}

// Last returns a node's latest report, or the zero Report if there is none.
func (h *Reports) Last(id string) Report {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last[id]
}

// Stored returns a group's size in bytes on the node that stores the most of it, or 0 if that is
// unknown.
func (h *Reports) Stored(group ident.GroupID) (most uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.last {
		most = max(most, r.Stored[group])
	}
	return most
}

// PointInUse reports whether, according to the latest reports, a standby disk holds the point or a
// node needs it to catch up.
func (h *Reports) PointInUse(group ident.GroupID, number uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.last {
		if slices.Contains(r.shown[group], number) {
			return true
		}
	}
	return false
}

// Verified returns the number of the newest point of a group that a node has reported as verified.
func (h *Reports) Verified(node string, group ident.GroupID) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last[node].verified[group]
}

// QuorumVerified returns the number of the newest point that a quorum of the named nodes has
// verified.
func (h *Reports) QuorumVerified(group ident.GroupID, names []string, nodes map[string]string) uint64 {
	var got []uint64
	for _, name := range names {
		got = append(got, h.Verified(nodes[name], group))
	}
	if len(got) == 0 {
		return 0
	}
	slices.Sort(got)
	return got[len(got)-meta.Quorum(len(got))]
}

// TakeOrphans returns a command that deletes the stray packs that nodes have reported, and clears
// the lists. Packs that still exist appear again in later reports.
func (h *Reports) TakeOrphans() *meta.DropPacks {
	h.mu.Lock()
	defer h.mu.Unlock()

	seen := make(map[pack.ID]bool)
	cmd := &meta.DropPacks{}
	for id, r := range h.last {
		for _, p := range r.orphans {
			if !seen[p] {
				seen[p] = true
				cmd.Packs = append(cmd.Packs, p)
			}
		}
		r.orphans = nil
		h.last[id] = r
	}

	return cmd
}

// Replace stores new reports, keeps the previous report of members without a new one, and drops
// those of non-members.
func (h *Reports) Replace(reports map[string]Report, members []meta.Node) {
	h.mu.Lock()
	defer h.mu.Unlock()
	next := make(map[string]Report, len(members))
	for _, m := range members {
		if r, ok := reports[m.ID]; ok {
			next[m.ID] = r
		} else if r, ok := h.last[m.ID]; ok {
			next[m.ID] = r
		}
	}
	h.last = next
}

// recordAnswers records which members have answered.
func (h *Reports) recordAnswers(members []meta.Node, answered func(id string) bool, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()

	next := make(map[string]time.Time)
	for _, m := range members {
		if answered(m.ID) {
			continue
		}
		since, known := h.unreachableSince[m.ID]
		if !known {
			since = now
		}
		next[m.ID] = since
	}

	h.unreachableSince = next
}

// unreachableFor returns how long a node has been unreachable, or -1 if it is not known to be
// unreachable.
func (h *Reports) unreachableFor(id string, now time.Time) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	since, ok := h.unreachableSince[id]
	if !ok {
		return -1
	}
	return now.Sub(since)
}

// IsUnreachable reports whether a node is known to be unreachable. It returns false on a new leader
// that has not asked yet.
func (h *Reports) IsUnreachable(id string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, silent := h.unreachableSince[id]
	return silent
}

// IsReachable reports whether a node responded to the leader's latest request for a report.
func (h *Reports) IsReachable(id string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, known := h.last[id]
	_, silent := h.unreachableSince[id]
	return known && !silent
}

// LevelOf returns the level of a node's last report.
func (h *Reports) LevelOf(id string) (uint32, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r, ok := h.last[id]
	return r.level, ok
}

// formatOf returns the wire format of a node's last report.
func (h *Reports) formatOf(id string) (uint32, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r, ok := h.last[id]
	return r.format, ok
}

// ReportedObjects applies pick to the ObjectReport of each reachable node. It returns the sorted
// union of the results, and the individual results by server ID.
func (h *Reports) ReportedObjects(pick func(ObjectReport) []uint32) (any []uint32, by map[string][]uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()

	by = make(map[string][]uint32, len(h.last))
	for id, r := range h.last {
		if _, silent := h.unreachableSince[id]; silent {
			continue
		}
		by[id] = pick(r.objects)
		any = append(any, by[id]...)
	}

	slices.Sort(any)
	return slices.Compact(any), by
}

// ObjectReport is the part of a node's report about objects in the bucket. The slices are in
// ascending order.
type ObjectReport struct{ Dead, Confirmed, Needed []uint32 }

// NodeIDs maps the names of the members to their server IDs.
func NodeIDs(s *meta.State) map[string]string {
	ids := make(map[string]string)
	for _, node := range s.Members.All() {
		ids[node.Name] = node.ID
	}
	return ids
}
