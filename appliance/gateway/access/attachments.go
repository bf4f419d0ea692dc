package access

import (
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

// hostKey is equal for all sessions of one host, including those with which it reconnects.
type hostKey struct {
	Protocol Protocol `json:"protocol"`
	Name     string   `json:"name"`
	Process  process  `json:"process,omitzero"`
}

func hostKeyOf(c Client) hostKey { return hostKey{c.Protocol, c.hostName(), processOf(c)} }

// isNamed reports whether an operator's name selects the host. An empty name selects all hosts.
func (h hostKey) isNamed(name string) bool { return name == "" || strings.EqualFold(h.Name, name) }

// attachment records that a host has attached a volume, and has not logged out since.
type attachment struct {
	hostKey
	Volume string    `json:"volume"` // its name
	Remote string    `json:"remote"`
	Since  time.Time `json:"since"`

	sessions int
	idle     bool // an initiator that has never written; stored in idleFile
	outdated bool // its latest session began when the volume was outdated
	unused   bool // the host has not read or written yet, so it has nothing cached
	orderly  bool // no session with cached data has been lost, or the host has logged out since
}

func (a *attachment) describe() api.AttachedHost {
	return api.AttachedHost{
		Volume:   a.Volume,
		Protocol: string(a.Protocol),
		Name:     a.Name,
		Remote:   a.Remote,
		Since:    a.Since,
	}
}

// attachmentsJSON is the layout of DATA/attachments.json.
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

	outside string        // the path of a copy outside the data directory; empty if there is none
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
	a.outside = t.OutsideCopy
	a.warn = warn

	if err := a.loadNames(); err != nil {
		return err
	}

	var stored attachmentsJSON
	err := a.load(file, &stored)
	if errors.Is(err, os.ErrNotExist) {
		a.loadOutsideCopy()
		return nil
	}
	if err != nil {
		return err
	}

	maps.Copy(a.volumes, stored.Volumes)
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

func (a *attachments) indexLocked(p *Session) int {
	return slices.IndexFunc(a.volumes[p.recordedAs()], func(x attachment) bool { return x.hostKey == p.host })
}

// begin counts a new session.
func (a *attachments) begin(p *Session) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if i := a.indexLocked(p); i >= 0 {
		a.volumes[p.recordedAs()][i].sessions++
		a.volumes[p.recordedAs()][i].outdated = p.Client.Outdated
		return
	}

	if old := a.disconnectedLocked(p.recordedAs()); len(old) >= disconnectedMax {
		a.removeLocked(p.recordedAs(), func(x attachment) bool { return x.hostKey == old[0].hostKey })
	}

	added := attachment{
		hostKey:  p.host,
		Volume:   p.Name,
		Remote:   p.Client.Remote,
		Since:    p.Since,
		sessions: 1,
		unused:   true,
		orderly:  true,
	}

	added.outdated = p.Client.Outdated
	added.idle = p.Client.Protocol == ISCSI
	a.volumes[p.recordedAs()] = append(a.volumes[p.recordedAs()], added)
	a.dirty = true
}

// end removes the host of a session, if that was its last one and it cannot return with cached
// data.
func (a *attachments) end(p *Session) {
	a.mu.Lock()
	defer a.mu.Unlock()

	host := &a.volumes[p.recordedAs()][a.indexLocked(p)]
	host.sessions--
	host.unused = host.unused && !p.transferred

	// Several NBD programs can share an address. One that has only read need not be the one that
	// lost its connection.
	speaksForHost := p.host.Protocol == ISCSI || p.host.Process.PID != 0 || p.wrote
	switch {
	case p.hungUp && !p.wrote: // many tools end in this way; a host that was lost earlier stays in the record
	case !p.loggedOut:
		host.orderly = host.unused
	case speaksForHost:
		host.orderly = true
	}

	if host.orderly {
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
		record.Volumes[id] = slices.Clone(hosts)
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
	if a.outside != "" {
		a.saveOutsideCopy(record, names)
	}
	return errors.Join(idleErr, writeErr)
}

// Disconnected lists the hosts of a volume that have no session, but never logged out.
func (t *Table) Disconnected(volume ident.UUID) (hosts []api.AttachedHost) {
	a := &t.attachments
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, x := range a.disconnectedLocked(volume) {
		hosts = append(hosts, x.describe())
	}
	return hosts
}

// Forget durably removes and returns the disconnected and the stale hosts of the named volume:
// those with the name host, or all if that is empty.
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
