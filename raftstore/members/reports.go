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

// What one report names at most; the rest comes with later ones.
const (
	StraysPerReport  = 4096
	ObjectsPerReport = 4096
)

// Reports asks the members for their reports, and guards the last one of each: all that a leader knows of other nodes beside the State.
// Safe for concurrent use.
type Reports struct {
	raft     *consensus.Server
	peers    *port.Peers
	contacts *contact.Book
	reunion  *consensus.Reunion
	report   func() *peer.ReportReply // of this node
	clock    func() time.Time
	log      *slog.Logger

	mu   sync.Mutex
	last map[string]Report // by server ID; of a node that does not answer, its last one

	silentSince map[string]time.Time // by server ID, nodes that do not answer
}

// Report is what a node has said of itself.
type Report struct {
	verified map[ident.GroupID]uint64
	shown    map[ident.GroupID][]uint64
	gaps     map[ident.GroupID]gaps
	strays   []pack.ID
	level    uint32
	format   uint32
	objects  ObjectReport

	Stored                          map[ident.GroupID]uint64
	DiskBytes, FreeBytes, PackBytes uint64
	keepLastSet                     bool
}

// Last returns what a node has reported last; the zero value if it never has.
func (h *Reports) Last(id string) Report {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last[id]
}

// Stored returns the bytes that a group has where it has most; 0: not known.
func (h *Reports) Stored(group ident.GroupID) (most uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.last {
		most = max(most, r.Stored[group])
	}
	return most
}

// Shown reports whether a disk shows a point, or a node needs it to catch up, as far as is known.
func (h *Reports) Shown(group ident.GroupID, number uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.last {
		if slices.Contains(r.shown[group], number) {
			return true
		}
	}
	return false
}

// Verified returns the number of the newest point of a group that a node has verified, as far as is known.
func (h *Reports) Verified(node string, group ident.GroupID) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last[node].verified[group]
}

// QuorumVerified returns the number of the newest point that a quorum of the named nodes has verified.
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

// TakeStrays returns the command that deletes the packs that nodes have reported, and forgets them: reports name again
// what is still there.
func (h *Reports) TakeStrays() *meta.DropPacks {
	h.mu.Lock()
	defer h.mu.Unlock()
	seen := make(map[pack.ID]bool)
	cmd := &meta.DropPacks{}
	for id, r := range h.last {
		for _, p := range r.strays {
			if !seen[p] {
				seen[p] = true
				cmd.Packs = append(cmd.Packs, p)
			}
		}
		r.strays = nil
		h.last[id] = r
	}
	return cmd
}

// Replace replaces what is known, and forgets nodes that are not members.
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

// heard records which members have answered.
func (h *Reports) heard(members []meta.Node, answered func(id string) bool, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	next := make(map[string]time.Time)
	for _, m := range members {
		if answered(m.ID) {
			continue
		}
		since, known := h.silentSince[m.ID]
		if !known {
			since = now
		}
		next[m.ID] = since
	}
	h.silentSince = next
}

// silence returns how long a node has not answered, -1 if it does.
func (h *Reports) silence(id string, now time.Time) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	since, ok := h.silentSince[id]
	if !ok {
		return -1
	}
	return now.Sub(since)
}

// Silent reports whether a node is known not to answer. A leader that has just been elected has asked nobody yet.
func (h *Reports) Silent(id string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, silent := h.silentSince[id]
	return silent
}

// Answers reports whether a node has answered the leader's last question.
func (h *Reports) Answers(id string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	_, known := h.last[id]
	_, silent := h.silentSince[id]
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

// ObjectsSaid returns what some node that answers has said of objects, and what a node has, by server ID.
func (h *Reports) ObjectsSaid(pick func(ObjectReport) []uint32) (any []uint32, by map[string][]uint32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	by = make(map[string][]uint32, len(h.last))
	for id, r := range h.last {
		if _, silent := h.silentSince[id]; silent {
			continue
		}
		by[id] = pick(r.objects)
		any = append(any, by[id]...)
	}
	slices.Sort(any)
	return slices.Compact(any), by
}

// ObjectReport is what a node has said of objects. The slices ascend.
type ObjectReport struct{ Dead, Confirmed, Needed []uint32 }

// NodeIDs maps the names of the members to their server IDs.
func NodeIDs(s *meta.State) map[string]string {
	ids := make(map[string]string)
	for _, node := range s.Members.All() {
		ids[node.Name] = node.ID
	}
	return ids
}
