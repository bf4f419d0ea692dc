package access

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
)

// isWriter reports whether the session keeps other clients from writing to a volume that is not
// shared.
func (p *Session) isWriter() bool { return !p.Reader && !p.idle.Load() }

// ClaimWrite implements iscsi.WriteClaimer. The first write makes an initiator the writer, unless
// another client has become that since the login.
func (p *Session) ClaimWrite() bool {
	if p.idle.Load() && !p.table.claim(p) {
		return false
	}
	p.Writing()
	return true
}

// Writing implements nbd.WriteObserver. Unless the volume is shared, the first write of a session
// under the present rules makes the other writers stale, all of which are disconnected. That is durable
// on return.
func (p *Session) Writing() {
	p.firstWrite.Load().Do(func() {
		t := p.table
		t.mu.Lock()
		if t.mu.sessions[p.ID] == p && p.isRecorded() {
			t.attachments.noteWrite(p, t.rulesLocked(p.Volume).Sharing)
		}
		t.mu.Unlock()
		_ = t.SaveAttachments() // it reports a failure itself
	})
}

func (t *Table) claim(p *Session) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.mu.sessions[p.ID] != p { // a copy command of another session can outlive this one
		return false
	}
	if t.otherWriterLocked(p) != nil && !t.rulesLocked(p.Volume).Sharing {
		return false
	}

	for _, o := range t.mu.sessions { // all paths of the initiator
		if o.Volume == p.Volume && o.Name == p.Name && o.Client.Identity() == p.Client.Identity() {
			o.idle.Store(false)
		}
	}
	return true
}

func (a *attachments) noteWrite(p *Session, shared bool) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if host := a.findLocked(p.recordedAs(), p.host); host.idle {
		host.idle = false
		a.dirty = true
	}
	if !shared {
		a.markDisconnectedLocked(p.recordedAs(), func(x attachment) bool { return !x.idle && !x.mayBe(p.host) })
	}
}

// idleLogin is a host in the record of attachments that is not a writer. After a restart, all other
// hosts count as writers.
type idleLogin struct {
	Volume    ident.UUID `json:"volume"`
	Initiator string     `json:"initiator"` // for NBD, the address
}

// idleJSON is the layout of DATA/idle-logins.json, which exists only while it has an entry.
type idleJSON struct {
	Logins []idleLogin `json:"logins"`
}

// idleFile returns the record of the idle hosts.
func (a *attachments) idleFile() recordfile.File {
	return recordfile.File(filepath.Join(filepath.Dir(string(a.file)), "idle-logins.json"))
}

// loadIdle marks the loaded hosts that are idle.
func (a *attachments) loadIdle() {
	var stored idleJSON
	b, err := a.idleFile().Load(a.files, a.warn)
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	if err == nil {
		err = a.idleFile().Decode(b, &stored)
	}

	if err != nil {
		a.warn(fmt.Sprintf("%v. The volumes are not affected, but each initiator that reconnects counts as a writer until it logs out", err))
		a.storedIdle = []idleLogin{{}} // differs from every record, so the next save replaces the file
		a.dirty = true
		return
	}

	a.storedIdle = stored.Logins
	for _, login := range stored.Logins {
		for i, host := range a.volumes[login.Volume] {
			a.volumes[login.Volume][i].idle = host.idle || host.Name == login.Initiator
		}
	}
}

// saveIdle stores the idle hosts of record, if they have changed. The caller holds a.saving.
func (a *attachments) saveIdle(record attachmentsJSON) (err error) {
	var logins []idleLogin
	for volume, hosts := range record.Volumes {
		for _, host := range hosts {
			namesakeWrites := func(x attachment) bool { return x.Name == host.Name && !x.idle }
			if !slices.ContainsFunc(hosts, namesakeWrites) {
				logins = append(logins, idleLogin{volume, host.Name})
			}
		}
	}

	slices.SortFunc(logins, func(x, y idleLogin) int {
		return cmp.Or(slices.Compare(x.Volume[:], y.Volume[:]), cmp.Compare(x.Initiator, y.Initiator))
	})
	logins = slices.Compact(logins)

	switch {
	case slices.Equal(logins, a.storedIdle) && !a.failed:
		return nil
	case len(logins) == 0:
		err = a.idleFile().Remove(a.files)
	default:
		err = a.idleFile().Write(a.files, idleJSON{logins})
	}

	a.storedIdle = logins
	return err
}
