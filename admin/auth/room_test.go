package auth

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// hold starts a request that must be admitted.
func hold(t *testing.T, g *Gate, c Caller) (held context.Context, done func()) {
	t.Helper()
	held, done, err := g.Enter(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return held, done
}

// A user's concurrent requests are limited across all sessions, and do not count against other
// users.
func TestRoomForCalls(t *testing.T) {
	g, _ := open(t, t.TempDir())
	sessions := []string{g.Admit("ann", Viewer, ""), g.Admit("ann", Viewer, "")}
	var done []func()
	for i := range callsMax {
		_, d := hold(t, g, g.Cookie(sessions[i%2]))
		done = append(done, d)
	}

	for _, s := range sessions {
		if _, _, err := g.Enter(t.Context(), g.Cookie(s)); !errors.Is(err, api.ErrTooMany) {
			t.Errorf("one request more: %v", err)
		}
	}

	for _, c := range []Caller{g.Cookie(g.Admit("bob", Viewer, "")), g.Bearer(localToken), {}} {
		_, d := hold(t, g, c)
		d()
	}

	for _, d := range done {
		d()
	}

	_, d := hold(t, g, g.Cookie(sessions[0]))
	d()
}

// A session that is evicted for a new one loses its streams. Other sessions keep theirs.
func TestRoomForSessions(t *testing.T) {
	g, c := open(t, t.TempDir())
	oldest := g.Admit("ann", Viewer, "")
	held, done := hold(t, g, g.Cookie(oldest))
	defer done()

	c.at = c.at.Add(time.Second)
	other, otherDone := hold(t, g, g.Cookie(g.Admit("bob", Viewer, "")))
	defer otherDone()

	for range sessionsPerUser - 1 {
		g.Admit("ann", Viewer, "")
	}

	if held.Err() != nil || !g.Cookie(oldest).Known() {
		t.Fatal("the session ended before there were too many")
	}

	c.at = c.at.Add(-time.Second) // so that the lookup does not make it the most recently used
	g.Cookie(oldest)
	c.at = c.at.Add(time.Second)
	g.Admit("ann", Viewer, "")

	if held.Err() == nil || g.Cookie(oldest).Known() {
		t.Error("the oldest session, or its stream, is still active")
	}
	if other.Err() != nil {
		t.Error("a stream of somebody else has ended")
	}
}
