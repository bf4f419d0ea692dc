package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
)

// Set replaces the rules of a volume. A user given without a secret keeps its current one. A
// nonzero r.Revision must match the current revision. When Set returns, the rules are on stable
// storage and the sessions that they no longer allow have ended. After ErrRule or ErrConflict,
// nothing has changed. Sharing cannot be turned off while several clients are writing.
func (t *Table) Set(ctx context.Context, volume ident.UUID, name string, r Rules) (Rules, error) {
	return t.set(ctx, volume, name, r, false)
}

// SetKeepingSessions is like Set, but returns ErrConflict with the names of the clients that the
// rules would disconnect, if there are any.
func (t *Table) SetKeepingSessions(ctx context.Context, volume ident.UUID, name string, r Rules) (Rules, error) {
	return t.set(ctx, volume, name, r, true)
}

func (t *Table) set(ctx context.Context, volume ident.UUID, name string, r Rules, keepSessions bool) (Rules, error) {
	r = r.clone()
	t.mu.Lock()
	old := t.mu.records[volume].rules
	if r.Revision != 0 && r.Revision != old.Revision {
		t.mu.Unlock()
		return Rules{}, fmt.Errorf("%w: they were changed in the meantime: they are at revision %d, and this change is based on revision %d", ErrConflict, old.Revision, r.Revision)
	}

	err := api.At("users", r.inherit(&old))
	if err == nil {
		err = r.normalize()
	}
	if err == nil {
		err = t.sharedLocked(volume, &r)
	}
	if err == nil && keepSessions {
		err = errWouldDisconnect(t.excludedLocked(volume, &r))
	}

	if err == nil {
		r.Revision = old.Revision + 1
		err = t.writeLocked(map[ident.UUID]record{volume: {name, r, t.mu.records[volume].from}})
	}

	if err != nil {
		t.mu.Unlock()
		return Rules{}, err
	}

	delete(t.mu.withheld, volume)
	cut := t.disconnectLocked(volume, &r)
	t.mu.Unlock()
	return r.clone(), t.waitForEnd(ctx, cut)
}

// inherit fills in missing secrets from the users of the same name in old.
func (r *Rules) inherit(old *Rules) error {
	for i, u := range r.Users {
		if u.Secret != "" {
			continue
		}
		have, ok := old.user(u.Name)
		if !ok {
			return fmt.Errorf("%w: user %s is new and has no secret", ErrRule, u.Name)
		}
		r.Users[i].Secret = have.Secret
	}

	if m := r.Mutual; m != nil && m.Secret == "" {
		if old.Mutual == nil || old.Mutual.Name != m.Name {
			return fmt.Errorf("%w: the target is to authenticate as %s, but has no secret", ErrRule, m.Name)
		}
		m.Secret = old.Mutual.Secret
	}

	return nil
}

// sharedLocked rejects rules that turn sharing off while several writers that the rules still allow
// are attached.
func (t *Table) sharedLocked(volume ident.UUID, r *Rules) error {
	if r.Sharing {
		return nil
	}

	writers := make(map[string]*Session) // by name: a volume, or a clone of one of its points
	for _, id := range t.sortedSessionsLocked() {
		p := t.mu.sessions[id]
		if p.Volume != volume || !p.isWriter() {
			continue
		}
		if ro, err := r.check(base(p.Name), p.Client); err != nil || ro {
			continue // this session will be disconnected
		}

		first := writers[p.Name]
		if first != nil && first.Client.Identity() != p.Client.Identity() {
			return fmt.Errorf("%w: %s and %s both write to %s; %s", ErrConflict, first.Client, p.Client, p.Name,
				api.Steps(
					api.Step("to end the first session, run", fmt.Sprintf("weir session drop %d", first.ID)),
					api.Step("or, to end the second, run", fmt.Sprintf("weir session drop %d", p.ID))))
		}

		writers[p.Name] = p
	}

	return nil
}

// writeLocked adds or replaces the given records, first on stable storage and then in memory.
func (t *Table) writeLocked(records map[ident.UUID]record) error {
	next := make(map[ident.UUID]record)
	for key := range t.mu.inRulesFile {
		next[key] = t.mu.records[key]
	}
	maps.Copy(next, records)
	if err := t.save(rulesIn(t.dir), next); err != nil {
		return err
	}
	t.addRulesLocked(records)
	return nil
}

// addRulesLocked is addLocked for records of the rules file.
func (t *Table) addRulesLocked(records map[ident.UUID]record) {
	for key := range records {
		t.mu.inRulesFile[key] = true
	}
	t.addLocked(records)
}

// addLocked puts stored records into effect.
func (t *Table) addLocked(records map[ident.UUID]record) {
	for key, rec := range records {
		group := rec.from.Group
		if t.mu.ofGroup[group] == nil {
			t.mu.ofGroup[group] = make(map[ident.UUID]bool)
		}
		t.mu.records[key] = rec
		t.mu.ofGroup[group][key] = true
		t.publishLossLocked(key)
	}
	t.wakeLocked()
}

// excludedLocked returns the sessions whose access, read-only mode or CHAP secret is changed by r.
func (t *Table) excludedLocked(volume ident.UUID, r *Rules) (excluded []*Session) {
	for _, id := range t.sortedSessionsLocked() {
		p := t.mu.sessions[id]
		if p.Volume != volume {
			continue
		}

		ro, err := r.check(base(p.Name), p.Client)
		u, _ := r.user(p.Client.User)
		keepsSecret := len(r.Users) == 0 || p.Client.Protocol != ISCSI || u.Secret == p.secret
		if err != nil || p.Reader != (ro || p.fixed) || !keepsSecret {
			excluded = append(excluded, p)
		}
	}
	return excluded
}

// errWouldDisconnect returns nil without sessions.
func errWouldDisconnect(sessions []*Session) error {
	if len(sessions) == 0 {
		return nil
	}

	var clients []string
	for _, p := range sessions {
		clients = append(clients, fmt.Sprintf("%s from %s", p.Client, p.Name))
	}
	return api.Advise(fmt.Errorf("%w: it would disconnect %s", ErrConflict, strings.Join(clients, ", ")),
		"nothing was changed. Admit these hosts too. To disconnect them instead, add --yes, or in the console clear \"Keep connected hosts\"")
}

// disconnectLocked disconnects the sessions that r excludes, and returns their IDs. The next write of
// each other session counts as its first, because r may have ended the sharing.
func (t *Table) disconnectLocked(volume ident.UUID, r *Rules) (cut []uint64) {
	for _, p := range t.mu.sessions {
		if p.Volume == volume {
			p.firstWrite.Store(new(sync.Once))
		}
	}

	for _, p := range t.excludedLocked(volume, r) {
		p.cut(errors.New("the access rules of the volume have changed"))
		cut = append(cut, p.ID)
	}
	return cut
}

// Close refuses new clients of a volume that is about to be deleted, disconnects the attached ones
// and waits for their sessions to end. The rules are kept, because the volume's recovery points
// still exist. Reopen undoes Close.
func (t *Table) Close(ctx context.Context, volume ident.UUID, why string) error {
	t.mu.Lock()
	t.mu.closed[volume] = why
	var cut []uint64
	for id, p := range t.mu.sessions {
		readsFiles := p.onVolume() || p.Name == base(p.Name)+"@"+api.UnsentPoint
		if p.Volume == volume && readsFiles {
			p.cut(errors.New("the volume " + why))
			cut = append(cut, id)
		}
	}
	t.mu.Unlock()
	return t.waitForEnd(ctx, cut)
}

// Reopen admits clients again: to the volume after a failed deletion, or to its recovery points
// after a successful one.
func (t *Table) Reopen(volume ident.UUID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.closed, volume)
}

// Find returns the volumes, including deleted ones, that had the given name when their rules were
// last set, or that have it as their UUID.
func (t *Table) Find(name string) []ident.UUID {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []ident.UUID
	for _, id := range sortedIDs(t.mu.records) {
		if t.mu.records[id].name == name || id.String() == name {
			out = append(out, id)
		}
	}
	return out
}
