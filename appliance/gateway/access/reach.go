package access

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
)

// A mark is the last of the stored hosts while Rules.Unconfirmed or Rules.BypassConfirmed is set. No
// client has these addresses, which are in the discard-only block of RFC 6666. Earlier releases refuse
// unknown fields in the rules file, but keep such an entry and pass it on.
var (
	unconfirmedMark = Entry{Name: "100::1"}
	bypassMark      = Entry{Name: "100::2"}
)

func (r *Rules) storedHosts() []Entry {
	switch {
	case r.Unconfirmed:
		return append(slices.Clip(r.Hosts), unconfirmedMark)
	case r.BypassConfirmed:
		return append(slices.Clip(r.Hosts), bypassMark)
	}
	return r.Hosts
}

func (r *Rules) setStoredHosts(hosts []Entry) {
	r.Hosts = hosts
	if last := len(hosts) - 1; last > 0 && (hosts[last] == unconfirmedMark || hosts[last] == bypassMark) {
		r.Hosts = hosts[:last]
		r.Unconfirmed = hosts[last] == unconfirmedMark
		r.BypassConfirmed = hosts[last] == bypassMark
	}
}

// Confirmed returns the rules without the hosts that RecordReach has added.
func (r Rules) Confirmed() Rules {
	if r.Unconfirmed {
		r.Hosts, r.Unconfirmed = nil, false
	}
	return r
}

// Reach says from where clients can connect to the frontends.
type Reach int

const (
	ReachSockets  Reach = iota // at most through Unix sockets, whose clients are trusted anyway
	ReachLoopback              // from this computer
	ReachNetwork
)

// RecordReach converts the rules of release 0.8.0, so that they admit the same clients as they did
// there. open has the names of the volumes that were open without rules. Each of them that has no
// rules gets an unconfirmed one for its reach.
//
// It must be called before any client attaches, and may be repeated. The result is one atomic write.
// It takes effect even if that write fails, because a full disk must not cut hosts off.
func (t *Table) RecordReach(open map[ident.UUID]string, reach Reach) error {
	t.mu.Lock()
	defer t.mu.Unlock()

	// Without RequireAuth, these rules would now hide the volume from the discovery of its hosts.
	converted := make(map[ident.UUID]record)
	for id, rec := range t.mu.records {
		if rec.rules.OnlyUsers() && !rec.rules.RequireAuth {
			rec.rules.RequireAuth = true
			rec.rules.Revision++
			converted[id] = rec
		}
	}

	var hosts []Entry
	for _, name := range map[Reach][]string{ReachLoopback: thisComputer, ReachNetwork: everywhere}[reach] {
		hosts = append(hosts, Entry{Name: name})
	}

	for id, name := range open {
		rules := t.rulesLocked(id)
		if len(hosts) == 0 || !rules.Empty() || t.rulesLostLocked(id) {
			continue
		}
		rules.Hosts, rules.Unconfirmed = hosts, true
		rules.Revision++
		converted[id] = record{name, rules, t.mu.records[id].from}
	}

	if len(converted) == 0 {
		return nil
	}
	t.addRulesLocked(converted)
	return t.writeLocked(nil)
}

// noteSeenLocked remembers the address of a client, and whether all clients there were trusted.
func (t *Table) noteSeenLocked(volume ident.UUID, c Client) {
	seen := t.mu.seen[volume]
	if seen == nil {
		seen = make(map[string]bool)
		t.mu.seen[volume] = seen
	}

	if trusted, known := seen[c.address()]; known || len(seen) < entriesMax {
		seen[c.address()] = c.trusted() && (trusted || !known)
	}
}

// Unconfirmed describes a volume that still has the rule of RecordReach. It is empty for one that may
// have an unconfirmed bypass instead.
type Unconfirmed struct {
	Network bool     // the rule admits other computers
	Seen    []string // the addresses of the known clients, sorted
	Trusted bool     // all of those clients could attach the volume without rules
}

// UnconfirmedVolumes returns the volumes whose rules are unconfirmed. A client is known if it has
// attached the volume, a point or a clone since Open, or if it had not logged out before.
func (t *Table) UnconfirmedVolumes() map[ident.UUID]Unconfirmed {
	t.mu.Lock()
	defer t.mu.Unlock()

	out := make(map[ident.UUID]Unconfirmed)
	for id, rec := range t.mu.records {
		if rec.rules.mayBypass() && !rec.rules.BypassConfirmed {
			out[id] = Unconfirmed{}
		}
		if !rec.rules.Unconfirmed {
			continue
		}

		seen := make(map[string]bool)
		for _, host := range t.Disconnected(id) {
			at, _ := netip.ParseAddrPort(host.Remote) // it is not valid for a Unix socket
			seen[Client{Addr: at.Addr()}.address()] = !at.IsValid()
		}
		maps.Copy(seen, t.mu.seen[id])

		out[id] = Unconfirmed{
			Network: rec.rules.Hosts[0].Name == everywhere[0],
			Seen:    slices.Sorted(maps.Keys(seen)),
			Trusted: !slices.Contains(slices.Collect(maps.Values(seen)), false),
		}
	}

	return out
}
