package operator

import (
	"context"
	"crypto/rand"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/target/iscsi/initiator"
)

const ruleStale = "a host that never logged out has got older content than it had cached"

// lostHost is an initiator that has read a volume, and was disconnected without a logout. It
// reconnects after each step, under the name that it knows.
type lostHost struct {
	gateway, volume string
	name, target    string
	cached          content // from its latest reconnection
}

// lostHosts are the hosts that have not been refused yet. Concurrent commands add to the list.
type lostHosts struct {
	mu   sync.Mutex
	list []*lostHost
}

// read logs in, and returns the content and the session, which the caller must end.
func (h *lostHost) read(ctx context.Context, w *world) (content, *initiator.Session, error) {
	session, err := initiator.Dial(ctx, w.daemons[h.gateway].Addresses.ISCSI, h.target, initiator.Options{Name: h.name})
	if err != nil {
		return nil, nil, err
	}

	b := make([]byte, session.Size())
	if err := session.ReadAt(b, 0); err != nil {
		return nil, nil, errors.Join(err, session.Close())
	}
	return contentOf(b), session, nil
}

// attach follows the printed steps.
func (h *lostHost) attach(ctx context.Context, w *world) (*initiator.Session, error) {
	v, err := w.api(h.gateway).Volume(ctx, h.volume)
	if err != nil {
		return nil, err
	}

	h.target = path.Base(path.Dir(v.Attach.ISCSI))
	_, session, err := h.read(ctx, w)
	return session, err
}

// loseHost attaches an initiator, and has the gateway end its session.
func loseHost(at, volume string) command {
	line := "session drop (of a new initiator that has read " + volume + ")"
	c := plain(at, line, func(ctx context.Context, w *world, d *client.Client) error {
		h := &lostHost{gateway: at, volume: volume, name: "iqn.2026-11.example:" + strings.ToLower(rand.Text())}
		session, err := h.attach(ctx, w)
		if err != nil {
			return nil // the volume is missing or closed, and no host is lost
		}
		defer session.Close()

		sessions, err := d.Sessions(ctx)
		for _, s := range sessions {
			if s.Name == h.name && d.DropSession(ctx, s.ID) == nil {
				w.lost.mu.Lock()
				w.lost.list = append(w.lost.list, h)
				w.lost.mu.Unlock()
			}
		}
		return err
	})

	c.volume = volume // no other host may be the writer
	return c
}

// checkLostHosts lets each lost host reconnect. Within one history the stamp of a block only grows,
// so a host that is admitted must find no lower one.
func (w *world) checkLostHosts(ctx context.Context, scope []command) error {
	w.lost.mu.Lock()
	defer w.lost.mu.Unlock()

	hosts := w.lost.list
	w.lost.list = nil
	if slices.ContainsFunc(scope, func(c command) bool { return strings.HasPrefix(c.line, "session forget") }) {
		return nil
	}

	for _, h := range hosts {
		now, session, err := h.read(ctx, w)
		if err != nil {
			// A refused host is attached again, or it would keep the status from being ok.
			if session, err := h.attach(ctx, w); err == nil {
				_ = session.Logout()
			}
			continue
		}

		_ = session.Close()
		for block, cached := range h.cached {
			if block >= len(now) || now[block] < cached {
				return violated(ruleStale, "%s/%s had %v, and has %v", h.gateway, h.volume, h.cached, now)
			}
		}

		h.cached = now
		w.lost.list = append(w.lost.list, h)
	}

	return nil
}
