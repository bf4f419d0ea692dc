package frontend

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/target/iscsi"
)

// Sessions implements admin.Access.
func (s *Servers) Sessions() []api.Session {
	if err := s.proc.CheckStarted(); err != nil {
		return nil
	}

	at := make(map[uint64]*api.Session)
	var out []api.Session
	sessions := s.admission.table.Sessions()
	for _, p := range sessions {
		out = append(out, describeSession(p))
	}

	for i := range out {
		at[sessions[i].ID] = &out[i]
		out[i].Warning = s.unflushed.warning(sessions[i].ID)
	}

	if d := s.nbd; d != nil {
		for _, x := range d.Sessions() {
			if o := sessionOf(at, x.Attachment); o != nil {
				o.TLS = x.TLS
				o.Commands, o.ReadBytes, o.WrittenBytes, o.InFlight = x.Requests, x.BytesRead, x.BytesWritten, x.InFlight
			}
		}
	}

	if d := s.iscsi; d != nil {
		for _, x := range d.Sessions() {
			if o := sessionOf(at, x.Attachment); o != nil {
				o.Commands, o.ReadBytes, o.WrittenBytes, o.InFlight = x.Commands, x.BytesRead, x.BytesWritten, x.InFlight
			}
		}
	}

	return out
}

// sessionOf finds the API session that belongs to a server's attachment.
func sessionOf(at map[uint64]*api.Session, attachment any) *api.Session {
	if p, ok := attachment.(*access.Session); ok {
		return at[p.ID]
	}
	return nil
}

func describeSession(p *access.Session) api.Session {
	out := api.Session{
		ID:       strconv.FormatUint(p.ID, 10),
		Door:     string(p.Client.Protocol),
		Remote:   p.Client.Remote,
		Name:     p.Client.Initiator,
		User:     p.Client.User,
		Volume:   p.Name,
		ReadOnly: p.Reader,
		Since:    p.Since,
	}

	if len(p.Client.TLS) > 0 {
		out.Name = p.Client.TLS[0]
	}
	return out
}

func parseSession(id string) (uint64, error) {
	n, err := strconv.ParseUint(id, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%w: session %q is not a number", api.ErrInvalid, id)
	}
	return n, nil
}

func noSession(id string) error { return fmt.Errorf("%w: session %s", api.ErrNotFound, id) }

// AttachedTo returns the address of a host that is attached to an export, or "" if there is none.
func (s *Servers) AttachedTo(export string) string {
	for _, x := range s.Sessions() {
		if x.Volume == export {
			return x.Remote
		}
	}
	return ""
}

// duplicateMemory is how long machines with the same initiator name are still reported after their
// last login. Machines that evict each other log in again within seconds.
const duplicateMemory = 10 * time.Minute

// duplicateInitiators tracks machines that share an initiator name, as copies of one VM image do. A
// volume treats them as one client, so either both write, or each login ends the other's session.
type duplicateInitiators struct {
	mu   sync.Mutex
	seen map[string]duplicateInitiator // by initiator name and volume
}

type duplicateInitiator struct {
	text string
	last time.Time // when they were last seen
	both [2]uint64 // their session IDs; 0 for a session that was evicted
}

// check compares a newly admitted client with other clients of the same name. replaced is the
// machine whose session it evicted, if any.
func (t *duplicateInitiators) check(g *admission, p *access.Session, replaced *iscsi.Machine) {
	if replaced != nil && twoMachines(p.Client, addressOf(replaced.Peer), replaced.Alias) {
		t.note(g, p, 0, replaced.Peer.String())
		return
	}
	for _, o := range g.table.Sessions() {
		if o.Name == p.Name && o.Client.Protocol == access.ISCSI && strings.EqualFold(o.Client.Initiator, p.Client.Initiator) &&
			twoMachines(p.Client, o.Client.Addr, o.Client.Machine) {
			t.note(g, p, o.ID, o.Client.Remote)
			return
		}
	}
}

// twoMachines reports whether c is a different machine than the one at addr. A machine with several
// addresses uses the same alias on each.
func twoMachines(c access.Client, addr netip.Addr, alias string) bool {
	return c.Addr != addr && (c.Machine == "" || c.Machine != alias)
}

func (t *duplicateInitiators) note(g *admission, p *access.Session, session uint64, other string) {
	x := duplicateInitiator{last: time.Now(), both: [2]uint64{p.ID, session}}
	x.text = fmt.Sprintf("initiator name %s is used from two addresses, %s and %s, for volume %s: if these are two hosts, they can overwrite each other's data",
		p.Client.Initiator, other, p.Client.Remote, p.Name)
	key := strings.ToLower(p.Client.Initiator) + " at " + p.Name

	t.mu.Lock()
	if t.seen == nil || len(t.seen) >= refusalsMax {
		t.seen = make(map[string]duplicateInitiator)
	}

	t.seen[key] = x
	t.mu.Unlock()
	if g.refusals.first("twins " + key) {
		g.proc.Event("warning", "initiator.shared", x.text+"; give each an initiator name of its own")
	}
}

// current returns a message for each duplicate name that is still in use.
func (t *duplicateInitiators) current(g *admission, at time.Time) map[string]string {
	there := make(map[uint64]bool)
	for _, p := range g.table.Sessions() {
		there[p.ID] = true
	}

	t.mu.Lock()
	defer t.mu.Unlock()

	out := make(map[string]string)
	for key, x := range t.seen {
		if there[x.both[0]] && there[x.both[1]] {
			x.last = at
			t.seen[key] = x
		}
		if at.Sub(x.last) > duplicateMemory {
			delete(t.seen, key)
			continue
		}
		out[key] = x.text
	}

	return out
}
