package access

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/recipe"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
)

// refusalMemory is how long a stale host is still reported after its last attempt.
const refusalMemory = 10 * time.Minute

// staleHost may have cached content that a volume no longer has.
type staleHost struct {
	hostKey
	Generation int       `json:"generation"` // the latest one that it may know, and is refused under
	Since      time.Time `json:"since"`      // when the content was replaced
}

// covers reports whether a client may be the stale host. A program that holds its own cache has
// nothing from before it started.
func (s staleHost) covers(client hostKey) bool {
	if s.Protocol != client.Protocol || s.Name != client.Name {
		return false
	}
	return s.Process == client.Process || !client.Process.startedAfter(s.Since)
}

// nameRecord is the state of a volume's name. It belongs to the name and not to the volume, because
// a host that reconnects asks for a name.
type nameRecord struct {
	Generation int         `json:"generation,omitempty"` // in the printed steps; above that of every stale host
	Stale      []staleHost `json:"stale,omitempty"`
}

// HostList is the copy of a nameRecord that is kept outside the data directory. It also has the
// hosts that have not logged out, which are stale if the data directory is lost.
type HostList struct {
	nameRecord
	Attached []hostKey `json:"attached,omitempty"`
}

// staleJSON is the layout of DATA/stale-hosts.json.
type staleJSON struct {
	Names map[string]nameRecord `json:"names"`
}

// refusedHost is a stale host that has tried to reconnect.
type refusedHost struct {
	hostKey
	text string // describes the client
	last time.Time
}

// markLocked refuses a host under a name, up to its generation. It is idempotent.
func (a *attachments) markLocked(name string, host staleHost) {
	rec := a.names[name]
	i := slices.IndexFunc(rec.Stale, func(s staleHost) bool { return s.hostKey == host.hostKey })
	if host.Process.ended() || (i >= 0 && rec.Stale[i].Generation >= host.Generation) {
		return
	}

	replaced := func(s staleHost) bool { return s.hostKey == host.hostKey || s.Process.ended() }
	a.setNameLocked(name, nameRecord{
		Generation: max(rec.Generation, host.Generation+1),
		Stale:      append(slices.DeleteFunc(slices.Clone(rec.Stale), replaced), host),
	})
}

// setNameLocked replaces a record. Copies share its list, which must therefore not be modified.
func (a *attachments) setNameLocked(name string, rec nameRecord) {
	a.names[name] = rec
	a.dirty = true
	a.namesUnsaved = true
}

// markDisconnectedLocked turns the disconnected hosts of a volume into stale hosts, and returns
// them: those with the name host, or all if that is empty.
func (a *attachments) markDisconnectedLocked(volume ident.UUID, host string) []api.AttachedHost {
	hosts := slices.DeleteFunc(a.disconnectedLocked(volume), func(x attachment) bool { return !x.isNamed(host) })
	now := time.Now().UTC()

	generations := make(map[string]int) // from before the first mark, which raises it
	for _, x := range hosts {
		generations[x.Volume] = a.names[x.Volume].Generation
	}

	for _, x := range hosts {
		a.markLocked(x.Volume, staleHost{x.hostKey, generations[x.Volume], now})
	}
	return a.removeLocked(volume, func(x attachment) bool { return x.isNamed(host) })
}

// recordLocked returns the record of a volume's name. The hosts of any earlier volume with that
// name become stale first, however that volume has gone.
func (a *attachments) recordLocked(volume ident.UUID, name string) nameRecord {
	for other, hosts := range a.volumes {
		if other != volume && slices.ContainsFunc(hosts, func(x attachment) bool { return x.Volume == name }) {
			a.markDisconnectedLocked(other, "")
		}
	}
	return a.names[name]
}

// MarkStale durably turns the disconnected hosts of the volumes into stale hosts. It must precede
// the next login whenever the volumes get other content.
func (t *Table) MarkStale(volumes ...ident.UUID) error {
	a := &t.attachments
	a.mu.Lock()
	for _, id := range volumes {
		a.markDisconnectedLocked(id, "")
	}
	a.mu.Unlock()

	return t.saveNames()
}

// StopWaiting is like Forget, but the hosts become stale. GuardAfterLogout then no longer waits for
// them.
func (t *Table) StopWaiting(volume ident.UUID, host string) ([]api.AttachedHost, error) {
	a := &t.attachments
	a.mu.Lock()
	hosts := a.markDisconnectedLocked(volume, host)
	a.mu.Unlock()

	return hosts, t.saveNames()
}

// MarkAllStale is MarkStale for every volume.
func (t *Table) MarkAllStale() error {
	a := &t.attachments
	a.mu.Lock()
	volumes := slices.Collect(maps.Keys(a.volumes))
	a.mu.Unlock()

	return t.MarkStale(volumes...)
}

// saveNames fails only if a change of the stale hosts is not on stable storage, so that a full disk
// stops no operation that leaves them as they are.
func (t *Table) saveNames() error {
	err := t.SaveAttachments()

	a := &t.attachments
	a.mu.Lock()
	defer a.mu.Unlock()
	if err != nil && a.namesUnsaved {
		return fmt.Errorf("recording the hosts that never logged out: %w", err)
	}
	return nil
}

// Generation returns the generation of the names under which every host may attach a volume.
func (t *Table) Generation(volume ident.UUID, name string) int {
	a := &t.attachments
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.recordLocked(volume, name).Generation
}

// checkStale refuses a stale host under the names that it may know, and any client under a name
// that only another history can have issued. The error is a Refusal.
func (a *attachments) checkStale(volume ident.UUID, name string, c Client) error {
	host := hostKeyOf(c)
	a.mu.Lock()
	defer a.mu.Unlock()

	rec := a.recordLocked(volume, name)
	refuses := func(s staleHost) bool { return c.Generation <= s.Generation && s.covers(host) }
	isStale := c.Generation > rec.Generation || slices.ContainsFunc(rec.Stale, refuses)

	// The list for the status loses the host when that has been attached again.
	recent := a.recentRefusalsLocked(name)
	others := slices.DeleteFunc(slices.Clone(recent), func(r refusedHost) bool { return r.hostKey == host })
	if !isStale {
		a.refused[name] = others
		return nil
	}

	a.refused[name] = append(others, refusedHost{host, c.String(), time.Now()})
	return &Refusal{Busy: true, Repeated: len(others) < len(recent), Text: staleText(name, c.Protocol)}
}

func staleText(name string, protocol Protocol) string {
	if name != base(name) { // it has no generations
		return name + " is another point or clone than the one that this host may have cached; " +
			"detach the old one at the host, and attach the new one under another name, such as the point's number"
	}
	return api.Step("volume "+name+" has other content than this host may have cached, so the host must attach it again; "+
		"for the steps, run on the gateway", ReplaceCommand(protocol, name))
}

// ReplaceCommand returns the command that prints the steps for a stale host. The volumes' usual
// steps may be for the other protocol, and would leave the old attachments in place.
func ReplaceCommand(protocol Protocol, volumes ...string) string {
	kind := recipe.LinuxNBD
	if protocol == ISCSI {
		kind = recipe.LinuxISCSI
	}
	return recipe.Command(recipe.Replace, volumes...) + " --for " + string(kind)
}

func (a *attachments) recentRefusalsLocked(name string) []refusedHost {
	list := a.refused[name]
	list = list[max(0, len(list)-disconnectedMax):]
	return slices.DeleteFunc(slices.Clone(list), func(r refusedHost) bool { return time.Since(r.last) > refusalMemory })
}

// RefusedHosts describes the stale hosts that have recently tried to reconnect to the named volume
// over a protocol. It never waits for the disk.
func (t *Table) RefusedHosts(name string, protocol Protocol) (hosts []string) {
	a := &t.attachments
	a.mu.Lock()
	defer a.mu.Unlock()

	for _, r := range a.recentRefusalsLocked(name) {
		if r.Protocol == protocol {
			hosts = append(hosts, r.text)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// forgetStaleLocked admits the hosts that Forget selects under all generations again, and returns
// them. The generation stays, because hosts may be using it.
func (a *attachments) forgetStaleLocked(name, host string) (forgotten []api.AttachedHost) {
	rec := a.names[name]
	var kept []staleHost
	for _, s := range rec.Stale {
		if !s.isNamed(host) {
			kept = append(kept, s)
			continue
		}
		forgotten = append(forgotten, api.AttachedHost{
			Volume:   name,
			Protocol: string(s.Protocol),
			Name:     s.Name,
			Remote:   s.Name,
			Since:    s.Since,
		})
	}

	if len(forgotten) > 0 {
		a.setNameLocked(name, nameRecord{rec.Generation, kept})
		delete(a.refused, name)
	}
	return forgotten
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

// History says how the content of a volume at this gateway relates to that at the gateway which has
// written a HostList.
type History int

const (
	Continued History = iota // it has every write that the other gateway has acknowledged
	Restored                 // it comes from a recovery point, and may lack writes
	Own                      // it is what this gateway had before the other one
)

// InheritHosts durably adds what another gateway knew about the hosts of volumes. The key of both
// maps is the volume's name. It can be repeated.
func (t *Table) InheritHosts(volumes map[string]ident.UUID, lists map[string]HostList, history History) error {
	a := &t.attachments
	a.mu.Lock()
	for name, id := range volumes {
		a.inheritLocked(id, name, lists[name], history)
	}
	a.mu.Unlock()

	return t.saveNames()
}

func (a *attachments) inheritLocked(volume ident.UUID, name string, list HostList, history History) {
	own := a.names[name]
	if list.Generation > own.Generation {
		a.setNameLocked(name, nameRecord{list.Generation, own.Stale})
	}

	// The hosts that the other gateway has refused are those that have this gateway's own content.
	if history != Own {
		for _, s := range list.Stale {
			a.markLocked(name, s)
		}
	}
	if history == Continued {
		return
	}

	// With the gateway's own content, a host under the same name in both records is its own: the
	// list is then from before the gateway lost its identity.
	sameNames := history == Own && list.Generation == own.Generation
	for _, host := range list.Attached {
		isOwn := slices.ContainsFunc(a.volumes[volume], func(x attachment) bool { return x.hostKey == host })
		if !sameNames || !isOwn {
			a.markLocked(name, staleHost{host, list.Generation, time.Now().UTC()})
		}
	}
}

// staleFile returns the record of the generations and the stale hosts.
func (a *attachments) staleFile() recordfile.File {
	return recordfile.File(filepath.Join(filepath.Dir(string(a.file)), "stale-hosts.json"))
}

func (a *attachments) loadNames() error {
	var stored staleJSON
	if err := a.load(a.staleFile(), &stored); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	maps.Copy(a.names, stored.Names)
	return nil
}
