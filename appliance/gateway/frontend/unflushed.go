package frontend

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/appliance/gateway/access"
)

const (
	sessionCheckInterval = 5 * time.Second
	flushPatience        = time.Minute // file systems flush within about 30 seconds of a write
)

// unflushedSessions tracks the sessions that write to a group in mode sync, but have never flushed.
// That mode does not protect them.
type unflushedSessions struct {
	mu       sync.Mutex
	sessions map[uint64]unflushedSession // by ID
}

type unflushedSession struct {
	since   time.Time
	warning string // set after flushPatience
}

// sessionActivity is what a frontend has counted for a session.
type sessionActivity struct {
	*access.Session
	written, flushes uint64
}

// update takes all sessions of groups in mode sync, and returns the new warnings. A flush on any
// connection of a host counts for all.
func (u *unflushedSessions) update(all []sessionActivity, now time.Time) (warnings []string) {
	host := func(x sessionActivity) string { return x.Name + " " + x.Client.Identity() }
	flushed := make(map[string]bool)
	for _, x := range all {
		flushed[host(x)] = flushed[host(x)] || x.flushes > 0
	}

	u.mu.Lock()
	defer u.mu.Unlock()

	next := make(map[uint64]unflushedSession)
	for _, x := range all {
		if x.written == 0 || flushed[host(x)] {
			continue
		}
		state := cmp.Or(u.sessions[x.ID], unflushedSession{since: now})
		if state.warning == "" && now.Sub(state.since) >= flushPatience {
			state.warning = fmt.Sprintf("%s writes to volume %s, but has never flushed. Mode sync protects only flushed writes, "+
				"so a failover can lose this host's latest writes", x.Client, x.Name)
			warnings = append(warnings, state.warning)
		}
		next[x.ID] = state
	}

	u.sessions = next
	return warnings
}

func (u *unflushedSessions) warning(session uint64) string {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.sessions[session].warning
}

// CheckFlushes publishes one event for each session that mode sync does not protect. It is called
// periodically.
func (s *Servers) CheckFlushes(now time.Time) {
	var all []sessionActivity
	if s.nbd != nil {
		for _, x := range s.nbd.Sessions() {
			all = append(all, sessionActivity{x.Attachment.(*access.Session), x.BytesWritten, x.Flushes})
		}
	}

	if s.iscsi != nil {
		for _, x := range s.iscsi.Sessions() {
			if p, ok := x.Attachment.(*access.Session); ok { // a discovery session has none
				all = append(all, sessionActivity{p, x.BytesWritten, x.Flushes})
			}
		}
	}

	all = slices.DeleteFunc(all, func(x sessionActivity) bool {
		g, _, err := s.groups.LookUp(x.Name)
		return err != nil || !g.Path.SyncStatus().On
	})

	for _, text := range s.unflushed.update(all, now) {
		s.proc.Event("warning", "session.unflushed", text)
	}
}
