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

// startsIdle reports whether a new session belongs to an initiator that has not written since its
// last logout.
func (t *Table) startsIdle(p *Session) bool {
	if !p.isRecorded() {
		return p.Client.Protocol == ISCSI
	}
	a := &t.attachments
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.volumes[p.recordedAs()][a.indexLocked(p)].idle
}

// ClaimWrite implements iscsi.WriteClaimer. The first write makes an initiator the writer, unless
// another client has become that since the login.
func (p *Session) ClaimWrite() bool {
	if !p.idle.Load() {
		return true
	}
	if !p.table.claim(p) {
		return false
	}
	_ = p.table.SaveAttachments() // it reports a failure itself
	return true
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

	if p.isRecorded() {
		t.attachments.noteWrite(p)
	}
	return true
}

func (a *attachments) noteWrite(p *Session) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.volumes[p.recordedAs()][a.indexLocked(p)].idle = false
	a.dirty = true
}

// idleLogin is a host in the record of attachments that has never written. After a restart, all
// other hosts count as writers.
type idleLogin struct {
	Volume    ident.UUID `json:"volume"`
	Initiator string     `json:"initiator"`
}

// idleJSON is the layout of DATA/idle-logins.json, which exists only while it has an entry.
type idleJSON struct {
	Logins []idleLogin `json:"logins"`
}

// idleFile returns the record of the initiators that have logged in without writing.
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
		hosts := a.volumes[login.Volume]
		if i := slices.IndexFunc(hosts, func(x attachment) bool { return x.Protocol == ISCSI && x.Name == login.Initiator }); i >= 0 {
			hosts[i].idle = true
		}
	}
}

// saveIdle stores the idle hosts of record, if they have changed. The caller holds a.saving.
func (a *attachments) saveIdle(record attachmentsJSON) (err error) {
	var logins []idleLogin
	for volume, hosts := range record.Volumes {
		for _, host := range hosts {
			if host.idle {
				logins = append(logins, idleLogin{volume, host.Name})
			}
		}
	}

	slices.SortFunc(logins, func(x, y idleLogin) int {
		return cmp.Or(slices.Compare(x.Volume[:], y.Volume[:]), cmp.Compare(x.Initiator, y.Initiator))
	})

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
