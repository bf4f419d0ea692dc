package access

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
)

// disconnectedMax limits the disconnected hosts that are recorded for one volume. The newest ones
// are kept, and still guard it.
const disconnectedMax = 256

// pathsMax limits the paths that are stored for one initiator.
const pathsMax = 32

// hostKey is equal for all sessions of one host, including those with which it reconnects.
type hostKey struct {
	Protocol Protocol `json:"protocol"`
	Name     string   `json:"name"`
	Process  process  `json:"process,omitzero"`
}

func hostKeyOf(c Client) hostKey { return hostKey{c.Protocol, c.hostName(), processOf(c)} }

// mayBe reports whether two keys may belong to one host. The process of a client is not always found.
func (h hostKey) mayBe(other hostKey) bool {
	otherProgram := h.Process.PID != 0 && other.Process.PID != 0 && h.Process != other.Process
	return h.Protocol == other.Protocol && h.Name == other.Name && !otherProgram
}

// isNamed reports whether an operator's name selects the host. An empty name selects all hosts.
func (h hostKey) isNamed(name string) bool { return name == "" || strings.EqualFold(h.Name, name) }

// attachment records that a host has attached a volume, and has not logged out since.
type attachment struct {
	hostKey
	Volume string    `json:"volume"` // its name
	Remote string    `json:"remote"`
	Since  time.Time `json:"since"`

	sessions int
	lost     int  // sessions that have ended with cached data, and that no later one has replaced
	idle     bool // it is not a writer: an initiator that has never written, or a read-only NBD client
	outdated bool // its latest session began when the volume was outdated
	unused   bool // the host has not read or written yet, so it has nothing cached
}

// inherited reports whether the host has attached the volume only at an earlier gateway.
func (a *attachment) inherited() bool { return a.Remote == "" }

// paths returns how many sessions must log out before the host's cache is known to be gone. Only
// an initiator's paths are counted, because an NBD client ends all of its connections together.
func (a *attachment) paths() int {
	if a.Protocol != ISCSI {
		return 1
	}
	return min(max(a.sessions+a.lost, 1), pathsMax)
}

func (a *attachment) describe() api.AttachedHost {
	return api.AttachedHost{
		Volume:   a.Volume,
		Protocol: string(a.Protocol),
		Name:     a.Name,
		Remote:   cmp.Or(a.Remote, a.Name),
		Since:    a.Since,
	}
}

// attachmentsJSON is the layout of DATA/attachments.json. It lists a host once for each path.
type attachmentsJSON struct {
	Volumes map[ident.UUID][]attachment `json:"volumes"`
}

// attachments is the durable record of the hosts that may have cached data of a volume. A host is
// stored before its first request, so the record also covers a crash. It is safe for concurrent
// use.
type attachments struct {
	files durable.Files
	file  recordfile.File // empty if nothing is stored
	warn  func(text string)

	skip func() int // returns the number of generations that refuseUnknownLocked leaves out

	witness string        // see Table.Witness
	changes atomic.Uint64 // counts the versions that were taken for saving

	saving sync.Mutex // held while the file is written; taken before mu
	failed bool       // the latest write has failed; guarded by saving

	storedIdle []idleLogin // the content of idleFile; guarded by saving

	mu      sync.Mutex
	volumes map[ident.UUID][]attachment // oldest first
	dirty   bool

	names        map[string]nameRecord    // by volume name
	namesUnsaved bool                     // names differs from staleFile
	refused      map[string][]refusedHost // by volume name, oldest first; not stored
}

// KeepAttachments loads the record of attached hosts from a file, and keeps that file up to date.
// It must be called before the table is shared. warn receives a message for the operator if the
// file is damaged or cannot be written.
func (t *Table) KeepAttachments(file recordfile.File, warn func(text string)) error {
	a := &t.attachments
	a.files = t.files
	a.file = file
	a.witness = t.Witness
	a.warn = warn

	if err := a.loadNames(); err != nil {
		return err
	}

	var stored attachmentsJSON
	err := a.load(file, &stored)
	if errors.Is(err, os.ErrNotExist) {
		a.closeWitnessedNames()
		return nil
	}
	if err != nil {
		return err
	}

	for volume, paths := range stored.Volumes {
		for _, path := range paths {
			a.addLocked(volume, path).lost++
		}
	}
	a.loadIdle()
	return nil
}

// load decodes a record into v. It only reports one that is damaged, which the next save replaces.
func (a *attachments) load(file recordfile.File, v any) error {
	b, err := file.Load(a.files, a.warn)
	switch {
	case err == nil:
		err = file.Decode(b, v)
	case !errors.Is(err, recordfile.ErrDamaged):
		return fmt.Errorf("record of attached hosts: %w", err)
	}

	if err != nil {
		a.warn(fmt.Sprintf("%v. The volumes are not affected, but the gateway no longer knows which hosts had them attached, "+
			"so it cannot refuse those hosts after a revert, restore or failback", err))
		a.dirty = true
		a.namesUnsaved = a.namesUnsaved || file == a.staleFile()
	}
	return nil
}

// findLocked returns the entry of a host, or nil. It is valid until the volume's list changes.
func (a *attachments) findLocked(volume ident.UUID, host hostKey) *attachment {
	i := slices.IndexFunc(a.volumes[volume], func(x attachment) bool { return x.hostKey == host })
	if i < 0 {
		return nil
	}
	return &a.volumes[volume][i]
}

// addLocked is like findLocked, but adds a host that has no entry.
func (a *attachments) addLocked(volume ident.UUID, host attachment) *attachment {
	if a.findLocked(volume, host.hostKey) == nil {
		a.volumes[volume] = append(a.volumes[volume], host)
	}
	return a.findLocked(volume, host.hostKey)
}

// begin counts a new session, and reports whether its host is idle.
func (a *attachments) begin(p *Session) (idle bool) {
	a.mu.Lock()
	defer a.mu.Unlock()

	volume := p.recordedAs()
	if a.findLocked(volume, p.host) == nil {
		if old := a.disconnectedLocked(volume); len(old) >= disconnectedMax {
			a.removeLocked(volume, func(x attachment) bool { return x.hostKey == old[0].hostKey })
		}
	}

	host := a.addLocked(volume, attachment{hostKey: p.host, Volume: p.Name, idle: true, unused: true})
	before := *host
	if host.inherited() {
		host.Remote, host.Since = p.Client.Remote, p.Since
	}

	host.sessions++
	host.outdated = p.Client.Outdated
	if p.host.Protocol == NBD && !p.Reader {
		host.idle = false
	}
	if p.host.Protocol == ISCSI && host.lost > 0 {
		host.lost--
		p.resumes = true
	}

	a.dirty = a.dirty || before.inherited() || host.idle != before.idle || host.paths() != before.paths()
	return host.idle
}

// end removes the host of a session, if that was its last one and it cannot return with cached
// data.
func (a *attachments) end(p *Session) {
	a.mu.Lock()
	defer a.mu.Unlock()

	host := a.findLocked(p.recordedAs(), p.host)
	paths := host.paths()
	host.sessions--
	host.unused = host.unused && !p.transferred

	// Many tools that only read end without a logout. Several NBD programs can share an address, and
	// one that has only read need not be the one that lost its connection.
	readerLeaves := p.hungUp && !p.wrote && !p.resumes
	speaksForAddress := p.host.Process.PID != 0 || p.wrote
	switch {
	case !p.loggedOut && !readerLeaves && !host.unused:
		host.lost++
	case p.loggedOut && p.host.Protocol == NBD && speaksForAddress:
		host.lost = 0
	}

	a.dirty = a.dirty || host.paths() != paths
	if host.lost == 0 {
		a.removeLocked(p.recordedAs(), func(x attachment) bool { return x.hostKey == p.host })
	}
}

// removeLocked removes and returns the matching hosts that have no session.
func (a *attachments) removeLocked(volume ident.UUID, matches func(attachment) bool) (removed []api.AttachedHost) {
	var kept []attachment
	for _, x := range a.volumes[volume] {
		if x.sessions == 0 && matches(x) {
			removed = append(removed, x.describe())
			a.dirty = true
		} else {
			kept = append(kept, x)
		}
	}

	a.volumes[volume] = kept
	if len(kept) == 0 {
		delete(a.volumes, volume)
	}
	return removed
}

// disconnectedLocked removes the hosts whose processes have ended, and returns the others that have
// no session.
func (a *attachments) disconnectedLocked(volume ident.UUID) []attachment {
	a.removeLocked(volume, func(x attachment) bool { return x.Process.ended() })
	return slices.DeleteFunc(slices.Clone(a.volumes[volume]), func(x attachment) bool { return x.sessions > 0 })
}

// takeChanges returns a copy of the record, unless it is unchanged since the last call and force is
// false.
func (a *attachments) takeChanges(force bool) (record attachmentsJSON, changed bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.dirty && !force {
		return record, false
	}
	record.Volumes = make(map[ident.UUID][]attachment, len(a.volumes))
	for id, hosts := range a.volumes {
		for _, host := range hosts {
			record.Volumes[id] = append(record.Volumes[id], slices.Repeat([]attachment{host}, host.paths())...)
		}
	}
	a.dirty = false
	a.changes.Add(1)
	return record, true
}

// saveNamesIfChanged returns the names that it has saved, or that were saved before. The caller
// holds a.saving.
func (a *attachments) saveNamesIfChanged() (map[string]nameRecord, error) {
	a.mu.Lock()
	names, unsaved := maps.Clone(a.names), a.namesUnsaved
	a.mu.Unlock()
	if !unsaved {
		return names, nil
	}

	if err := a.staleFile().Write(a.files, staleJSON{names}); err != nil {
		return names, err
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.namesUnsaved = !reflect.DeepEqual(names, a.names)
	return names, nil
}

// SaveAttachments returns when the record of attached hosts is on stable storage. Concurrent calls
// share one write. Logins continue after a failure, because only a host can free space on a full
// disk, so the owner of the table must call this periodically.
func (t *Table) SaveAttachments() error {
	a := &t.attachments
	a.saving.Lock()
	defer a.saving.Unlock()

	record, changed := a.takeChanges(a.failed)
	if !changed || a.file == "" {
		return nil
	}

	err := a.save(record)
	if err != nil && !a.failed {
		a.warn(fmt.Sprintf("the record of attached hosts cannot be written: %v. If the gateway restarts before that succeeds, "+
			"a revert, restore or failback may overlook a disconnected host", err))
	}

	a.failed = err != nil
	return err
}

// save writes the stale hosts first, so that a host which has become stale is always in one of the
// files. The caller holds a.saving.
func (a *attachments) save(record attachmentsJSON) error {
	names, err := a.saveNamesIfChanged()
	if err != nil {
		return err
	}

	idleErr := a.saveIdle(record)
	writeErr := a.file.Write(a.files, record)
	if a.witness != "" {
		a.saveWitness(record, names)
	}
	return errors.Join(idleErr, writeErr)
}

// Disconnected lists the hosts of a volume that have no session, but never logged out.
func (t *Table) Disconnected(volume ident.UUID) []api.AttachedHost {
	return t.attachments.disconnected(volume, anyHost)
}

func (a *attachments) disconnected(volume ident.UUID, matches func(attachment) bool) (hosts []api.AttachedHost) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, x := range a.disconnectedLocked(volume) {
		if matches(x) {
			hosts = append(hosts, x.describe())
		}
	}
	return hosts
}

// Forget durably removes and returns the disconnected and the stale hosts of the named volume:
// those with the name host, or all if that is empty. All includes the unknown ones.
func (t *Table) Forget(volume, host string) (forgotten []api.AttachedHost, err error) {
	a := &t.attachments
	matches := func(x attachment) bool { return x.Volume == volume && x.isNamed(host) }

	a.mu.Lock()
	forgotten = a.forgetStaleLocked(volume, host)
	for id := range a.volumes {
		forgotten = append(forgotten, a.removeLocked(id, matches)...)
	}
	a.mu.Unlock()

	return forgotten, t.SaveAttachments()
}
