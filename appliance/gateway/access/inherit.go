package access

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

// HostList is the copy of a nameRecord that the nodes keep for the volume's next gateway. It also
// has the hosts that have not logged out.
type HostList struct {
	nameRecord
	Attached []hostKey `json:"attached,omitempty"`
}

// HostChanges grows whenever the result of HostList may have changed.
func (t *Table) HostChanges() uint64 { return t.attachments.changes.Load() }

// HostList returns what the volume's next gateway must know about its hosts, and false if there is
// nothing to know.
func (t *Table) HostList(volume ident.UUID, name string) (HostList, bool) {
	a := &t.attachments
	a.mu.Lock()
	defer a.mu.Unlock()

	list := HostList{nameRecord: a.recordLocked(volume, name)}
	for _, x := range a.volumes[volume] {
		list.Attached = append(list.Attached, x.hostKey)
	}
	return list, list.Generation > 0 || len(list.Attached) > 0
}

// History says how the content of a volume at this gateway relates to that at its predecessor.
type History int

const (
	Continued History = iota // it has every write that the predecessor has acknowledged
	Restored                 // it comes from a recovery point, and may lack writes
	Own                      // it is what this gateway had before the predecessor
)

// Predecessor describes the gateway that has written a HostList.
type Predecessor struct {
	Name     string // empty if it is not known
	History  History
	Complete bool // it has admitted no writer since it wrote the list

	// Returns means that this gateway has held the volume before the predecessor, and still has its
	// record of hosts from that time.
	Returns bool
}

// InheritHosts durably adds what a predecessor knew about the hosts of volumes. The key of both
// maps is the volume's name. It can be repeated, but may then raise the generations again.
func (t *Table) InheritHosts(volumes map[string]ident.UUID, lists map[string]HostList, from Predecessor) error {
	a := &t.attachments
	a.mu.Lock()
	for name, id := range volumes {
		list := lists[name]

		// A gateway that has lost its identity finds its own list.
		mayBeSelf := from.Name == "" || from.Name == t.Gateway
		if from.History == Own && mayBeSelf && list.Generation == a.names[name].Generation {
			continue
		}

		a.inheritLocked(id, name, list, from, t.Gateway)
	}
	a.mu.Unlock()

	return t.saveNames()
}

// inheritLocked adds one list. self is the name of this gateway.
func (a *attachments) inheritLocked(volume ident.UUID, name string, list HostList, from Predecessor, self string) {
	own := a.names[name]
	if list.Generation > own.Generation {
		a.setNameLocked(name, nameRecord{list.Generation, own.Stale})
	}

	// The hosts that the predecessor has refused stay stale, unless it is their content that
	// returns. The hosts that it could not know need no refusal at the gateway that knows them, but
	// that gateway knows only those of the generations that it has issued.
	for _, s := range list.Stale {
		gateway, first, isUnknown := s.unknown()
		knownHere := isUnknown && from.Returns && self != "" && gateway == self && from.Name != self
		switch {
		case knownHere && s.Generation > own.Generation:
			s.hostKey = unknownKey(self, max(first, own.Generation+1))
			a.markLocked(name, s)
		case !knownHere && from.History != Own:
			a.markLocked(name, s)
		}
	}

	// The hosts that it has admitted continue only with its last write.
	now := time.Now().UTC()
	for _, host := range list.Attached {
		if from.History == Continued {
			a.addLocked(volume, attachment{hostKey: host, Volume: name, Since: now, lost: 1})
			a.dirty = true
		} else {
			a.markLocked(name, staleHost{host, list.Generation, now})
		}
	}

	// With this gateway's own content, the only safe names are those that the predecessor has never
	// served, because it had closed them against this gateway's hosts.
	switch {
	case from.History == Own:
		neverServed := slices.DeleteFunc(slices.Clone(list.Stale), func(s staleHost) bool {
			gateway, _, _ := s.unknown()
			return gateway != self
		})
		a.refuseUnknownLocked(name, from.Name, firstOpen(append(neverServed, a.names[name].Stale...)))
	case !from.Complete:
		a.refuseUnknownLocked(name, from.Name, firstOpen(list.Stale))
	}
}

// unknownHosts is the protocol of a staleHost that stands for all hosts that a gateway may have
// admitted without this one's knowledge. Its name is GATEWAY/FIRST, where FIRST is the first
// generation that they may know.
//
// GATEWAY may also be a Doubt. Except for AnyComputer, such an entry leaves the plain name open to
// the programs on this computer: they cannot have been attached elsewhere, so the record knows them.
const unknownHosts Protocol = "unknown"

func unknownKey(gateway string, first int) hostKey {
	return hostKey{Protocol: unknownHosts, Name: gateway + "/" + strconv.Itoa(first)}
}

// unknown decodes an entry for unknownHosts.
func (s staleHost) unknown() (gateway string, first int, isUnknown bool) {
	gateway, number, _ := strings.CutLast(s.Name, "/")
	first, _ = strconv.Atoi(number) // 0 refuses the most
	return gateway, first, s.Protocol == unknownHosts
}

// firstOpen returns the first generation under which the entries admit an unknown host.
func firstOpen(stale []staleHost) (generation int) {
	covers := func(s staleHost) bool {
		_, first, isUnknown := s.unknown()
		return isUnknown && first <= generation && generation <= s.Generation
	}
	for i := slices.IndexFunc(stale, covers); i >= 0; i = slices.IndexFunc(stale, covers) {
		generation = stale[i].Generation + 1
	}
	return generation
}

// Doubt says which hosts the record may lack.
type Doubt string

const (
	OtherComputers Doubt = ""  // those of a gateway on another computer
	AnyComputer    Doubt = "." // also those of this gateway, because the record itself is not the newest
)

// CloseNames is for volumes whose record of hosts may be incomplete. It durably gives their names a
// new generation, closes the earlier ones, and disconnects their hosts. The recorded hosts of their
// points and clones become stale too.
func (t *Table) CloseNames(doubt Doubt, volumes ...string) error {
	t.mu.Lock()
	for _, p := range t.mu.sessions {
		if slices.Contains(volumes, base(p.Name)) {
			p.cut(errors.New("the volume may have other content than the host has cached"))
		}
	}

	a := &t.attachments
	a.mu.Lock()
	a.closeNamesLocked(doubt, volumes)
	a.mu.Unlock()
	t.mu.Unlock()

	return t.saveNames()
}

func (a *attachments) closeNamesLocked(doubt Doubt, volumes []string) {
	isAffected := func(x attachment) bool { return slices.Contains(volumes, base(x.Volume)) }
	for id, hosts := range a.volumes {
		for _, x := range hosts {
			if isAffected(x) {
				a.markLocked(x.Volume, staleHost{x.hostKey, a.names[x.Volume].Generation, time.Now().UTC()})
			}
		}
		a.removeLocked(id, isAffected)
	}

	for _, name := range volumes {
		a.refuseUnknownLocked(name, string(doubt), 0)
	}
}

// refuseUnknownLocked refuses the hosts that a gateway may have admitted under the generation first,
// or a later one.
func (a *attachments) refuseUnknownLocked(name, gateway string, first int) {
	a.markLocked(name, staleHost{unknownKey(gateway, first), a.names[name].Generation + a.skip(), time.Now().UTC()})
}

// randomSkip keeps a new generation apart from those that another gateway has issued unseen, one at
// a time or with a skip of its own.
func randomSkip() int { return 1000 + rand.IntN(89_000) }
