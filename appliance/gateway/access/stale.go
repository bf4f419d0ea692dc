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
	"github.com/weirstor/weir/target/shell"
)

// refusalMemory is how long a stale host is still reported after its last attempt.
const refusalMemory = 10 * time.Minute

// staleHost may have cached content that a volume no longer has.
type staleHost struct {
	hostKey
	Generation int       `json:"generation"` // the latest one that it may know, and is refused under
	Since      time.Time `json:"since"`      // when the content was replaced
}

// refuses reports whether a client may be the stale host, and asks for a name that it may know. A
// program that holds its own cache has nothing from before it started.
func (s staleHost) refuses(c Client, client hostKey) bool {
	if c.Generation > s.Generation {
		return false
	}

	hadStarted := !client.Process.startedAfter(s.Since)
	if gateway, first, isUnknown := s.unknown(); isUnknown {
		wouldBeRecorded := c.Generation == 0 && gateway != string(AnyComputer) && isLocalProgram(c)
		return c.Generation >= first && hadStarted && !wouldBeRecorded
	}
	return s.hostKey == client || (s.mayBe(client) && hadStarted && !s.Process.ended())
}

// nameRecord is the state of a volume's name. It belongs to the name and not to the volume, because
// a host that reconnects asks for a name.
type nameRecord struct {
	Generation int         `json:"generation,omitempty"` // in the printed steps; above that of every stale host
	Stale      []staleHost `json:"stale,omitempty"`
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

// markDisconnectedLocked turns the matching disconnected hosts of a volume into stale hosts, and
// returns them.
func (a *attachments) markDisconnectedLocked(volume ident.UUID, matches func(attachment) bool) []api.AttachedHost {
	hosts := slices.DeleteFunc(a.disconnectedLocked(volume), func(x attachment) bool { return !matches(x) })
	now := time.Now().UTC()

	generations := make(map[string]int) // from before the first mark, which raises it
	for _, x := range hosts {
		generations[x.Volume] = a.names[x.Volume].Generation
	}

	for _, x := range hosts {
		a.markLocked(x.Volume, staleHost{x.hostKey, generations[x.Volume], now})
	}
	return a.removeLocked(volume, matches)
}

func anyHost(attachment) bool { return true }

// recordLocked returns the record of a volume's name. The hosts of any earlier volume with that
// name become stale first, however that volume has gone.
func (a *attachments) recordLocked(volume ident.UUID, name string) nameRecord {
	for other, hosts := range a.volumes {
		if other != volume && slices.ContainsFunc(hosts, func(x attachment) bool { return x.Volume == name }) {
			a.markDisconnectedLocked(other, anyHost)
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
		a.markDisconnectedLocked(id, anyHost)
	}
	a.mu.Unlock()

	return t.saveNames()
}

// StopWaiting is like Forget, but the hosts become stale. GuardAfterLogout then no longer waits for
// them.
func (t *Table) StopWaiting(volume ident.UUID, host string) ([]api.AttachedHost, error) {
	a := &t.attachments
	a.mu.Lock()
	hosts := a.markDisconnectedLocked(volume, func(x attachment) bool { return x.isNamed(host) })
	a.mu.Unlock()

	return hosts, t.saveNames()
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
	refuses := func(s staleHost) bool { return s.refuses(c, host) }
	isStale := c.Generation > rec.Generation || slices.ContainsFunc(rec.Stale, refuses)

	// The list for the status loses the host when that has been attached again.
	recent := a.recentRefusalsLocked(name)
	others := slices.DeleteFunc(slices.Clone(recent), func(r refusedHost) bool { return r.hostKey == host })
	if !isStale {
		a.refused[name] = others
		if len(others) == 0 {
			delete(a.refused, name)
		}
		return nil
	}

	a.refused[name] = append(others, refusedHost{host, c.String(), time.Now()})
	return &Refusal{Busy: true, Repeated: len(others) < len(recent), Text: staleText(name, c.Protocol)}
}

func staleText(name string, protocol Protocol) string {
	if name != base(name) { // it has no generations
		return api.Step(name+" is another point or clone than the one that this host may have cached, or another host "+
			"has written to it; when this host has detached it or was restarted, run on the gateway", forgetCommand(name))
	}
	return api.Step("volume "+name+" has other content than this host may have cached, so the host must attach it again; "+
		"for the steps, run on the gateway", replaceCommand(protocol, name))
}

func forgetCommand(name string) string { return "weir session forget " + shell.Word(name) }

// replaceCommand returns the command that prints the steps for a stale host. The volumes' usual
// steps may be for the other protocol, and would leave the old attachments in place.
func replaceCommand(protocol Protocol, volumes ...string) string {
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

// RefusedHosts describes the stale hosts that have recently tried to reconnect to the named volumes,
// or to their points and clones, and returns the advice for them. It never waits for the disk.
func (t *Table) RefusedHosts(volumes []string) (hosts []string, advice string) {
	a := &t.attachments
	a.mu.Lock()
	defer a.mu.Unlock()

	replace := make(map[Protocol][]string)
	var forget, steps []string
	for _, name := range slices.Sorted(maps.Keys(a.refused)) {
		if !slices.Contains(volumes, base(name)) {
			continue
		}
		for _, r := range a.recentRefusalsLocked(name) {
			hosts = append(hosts, r.text+" at volume "+name)
			if name == base(name) {
				replace[r.Protocol] = append(replace[r.Protocol], name)
			} else {
				forget = append(forget, forgetCommand(name))
			}
		}
	}

	var commands []string
	for _, protocol := range slices.Sorted(maps.Keys(replace)) {
		commands = append(commands, replaceCommand(protocol, slices.Compact(replace[protocol])...))
	}
	if len(commands) > 0 {
		steps = append(steps, api.Step("to print the steps that attach them again, run", commands...))
	}
	if len(forget) > 0 {
		steps = append(steps, api.Step("when the host of a point or clone has detached it or was restarted, run", slices.Compact(forget)...))
	}

	slices.Sort(hosts)
	return hosts, api.Steps(steps...)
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
		if _, _, isUnknown := s.unknown(); isUnknown {
			s.hostKey = hostKey{Protocol: NBD, Name: "(any unknown host)"}
		}
		host := attachment{hostKey: s.hostKey, Volume: name, Since: s.Since}
		forgotten = append(forgotten, host.describe())
	}

	if len(forgotten) > 0 {
		a.setNameLocked(name, nameRecord{rec.Generation, kept})
		delete(a.refused, name)
	}
	return forgotten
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
