package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/replicate/rpc"
)

// Pinner protects recovery points from retention while this process needs them, and tracks which of
// the cluster's pins are its own.
type Pinner struct {
	proc    *daemon.Process
	cluster *Client
	needed  func(pin ident.UUID) bool // reports whether a clone uses the pin
	readers readers
}

// NewPinner returns a Pinner. needed reports whether a clone of this process uses a pin.
func NewPinner(p *daemon.Process, c *Client, needed func(pin ident.UUID) bool) *Pinner {
	return &Pinner{proc: p, cluster: c, needed: needed}
}

// readingNote is the prefix of the notes of temporary pins, which last only while this process
// reads a point.
const readingNote = "reading: "

// readers is the set of this process's temporary pins. The zero value is ready, and it is safe for
// concurrent use.
type readers struct {
	mu     sync.Mutex
	pinned map[ident.UUID]bool
}

func (r *readers) set(id ident.UUID, pinned bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pinned == nil {
		r.pinned = map[ident.UUID]bool{}
	}
	if pinned {
		r.pinned[id] = true
	} else {
		delete(r.pinned, id)
	}
}

// stale reports whether a pin is a temporary pin that an earlier process left behind.
func (r *readers) stale(id ident.UUID, note string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.HasPrefix(note, readingNote) && !r.pinned[id]
}

// Pin protects points from retention until release is called. what names the purpose for users. If
// the process is killed, its pins are released at the next start.
func (s *Pinner) Pin(ctx context.Context, what string, points ...*rpc.Point) (release func(), err error) {
	pins := s.ForClones()
	var pinned []ident.UUID
	release = func() {
		for _, id := range pinned {
			if err := pins.Unpin(context.WithoutCancel(ctx), id); err != nil {
				s.proc.Log.Warn("cannot release a pin; it remains until the next start", "pin", id, "for", what, "err", err)
			}
			s.readers.set(id, false)
		}
	}

	for _, m := range points {
		p, err := rpc.ToPoint(m)
		if err == nil {
			id := ident.NewUUID()
			s.readers.set(id, true)
			pinned = append(pinned, id)
			err = pins.Pin(ctx, id, p, readingNote+what)
		}
		if err != nil {
			release()
			return nil, fmt.Errorf("keeping a point for %s: %w", what, apierr.FromCluster(err))
		}
	}

	return release, nil
}

// ForClones returns the pin store that a clone.Set uses.
func (s *Pinner) ForClones() clonePins {
	return clonePins{calls: rpc.NewPointsClient(s.cluster.Conn), readers: &s.readers}
}

// pinsTimeout bounds the listing of pins.
const pinsTimeout = 30 * time.Second

// Pins implements admin.Pins.
func (s *Pinner) Pins(ctx context.Context) ([]api.Pin, error) {
	if _, err := s.cluster.Up(); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, pinsTimeout)
	defer cancel()

	r, err := s.ForClones().calls.Pins(ctx, &rpc.PinsRequest{})
	if err != nil {
		return nil, apierr.FromCluster(err)
	}

	out := []api.Pin{}
	for _, p := range r.GetPins() {
		out = append(out, api.Pin{
			ID:    describe.UUID(p.GetId()),
			Group: describe.UUID(p.GetPoint().GetGroup()),
			Point: describe.RPCPoint(p.GetPoint()),
			Owner: p.GetOwner(),
			Note:  p.GetNote(),
		})
	}

	return out, nil
}

// ReleasePin implements admin.Pins. It refuses to release a pin that this daemon is using.
func (s *Pinner) ReleasePin(ctx context.Context, pin string) error {
	id, err := ident.ParseUUID(pin)
	if err != nil {
		return fmt.Errorf("%w: pin %q: %w", api.ErrInvalid, pin, err)
	}

	list, err := s.Pins(ctx)
	if err != nil {
		return err
	}

	for _, p := range list {
		if p.ID != id.String() {
			continue
		}
		if s.needed(id) || strings.HasPrefix(p.Note, readingNote) && !s.readers.stale(id, p.Note) {
			return api.Advise(fmt.Errorf("%w: %s still needs its point", api.ErrConflict, p.Note), "delete the clone, cancel the job, or finish the restore")
		}
		if _, err := s.ForClones().calls.RemovePin(ctx, &rpc.RemovePinRequest{Id: id[:], Force: true}); err != nil {
			return apierr.FromCluster(err)
		}
		s.proc.Event("warning", "pin.released", fmt.Sprintf("pin %s (%s of %s) was released by hand; retention may delete the point", p.ID, p.Note, p.Owner))
		return nil
	}

	return fmt.Errorf("%w: pin %s", api.ErrNotFound, id)
}

// clonePins pins the points of clones at the cluster.
type clonePins struct {
	calls   rpc.PointsClient
	readers *readers
}

func (c clonePins) Pin(ctx context.Context, id ident.UUID, p ident.Point, note string) error {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	_, err := c.calls.AddPin(ctx, &rpc.AddPinRequest{Pin: &rpc.Pin{Id: id[:], Point: rpc.FromPoint(p), Note: note}})
	return err
}

func (c clonePins) Unpin(ctx context.Context, id ident.UUID) error {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	_, err := c.calls.RemovePin(ctx, &rpc.RemovePinRequest{Id: id[:]})
	if errors.Is(err, rpc.ErrUnknown) {
		return nil
	}
	return err
}

// Pinned lists the pins of clones, which it recognizes by their notes. It also releases the
// temporary pins of an earlier process.
func (c clonePins) Pinned(ctx context.Context) ([]ident.UUID, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()

	r, err := c.calls.Pins(ctx, &rpc.PinsRequest{Own: true})
	if err != nil {
		return nil, err
	}

	var out []ident.UUID
	for _, p := range r.GetPins() {
		id, err := rpc.ToUUID(p.GetId())
		if err != nil {
			return nil, err
		}

		if c.readers.stale(id, p.GetNote()) {
			if err := c.Unpin(ctx, id); err != nil {
				return nil, err
			}
		}

		if clone.IsNote(p.GetNote()) {
			out = append(out, id)
		}
	}

	return out, nil
}

// CheckUnpinned returns api.ErrConflict if p is pinned, and names all holders. name is the user's
// name for p.
func (s *Pinner) CheckUnpinned(ctx context.Context, p *rpc.PointInfo, name string) error {
	r, err := rpc.NewPointsClient(s.cluster.Conn).Pins(ctx, &rpc.PinsRequest{})
	if err != nil {
		return apierr.FromCluster(err)
	}

	want, err := rpc.ToPoint(p.GetPoint())
	if err != nil {
		return apierr.FromCluster(err)
	}

	var holders, readers []string
	for _, x := range r.GetPins() {
		switch have, err := rpc.ToPoint(x.GetPoint()); {
		case err != nil || have != want:
		case strings.HasPrefix(x.GetNote(), readingNote):
			readers = append(readers, x.GetOwner())
		default:
			holders = append(holders, x.GetNote()+" of "+x.GetOwner())
		}
	}

	switch {
	case len(holders) > 0:
		return api.Advise(fmt.Errorf("%w: point %s is kept by %s", api.ErrConflict, name, strings.Join(holders, " and ")), "delete that first")
	case len(readers) > 0:
		return api.Advise(fmt.Errorf("%w: point %s is being read at %s, or was until a moment ago", api.ErrConflict, name, readers[0]),
			"detach the hosts that use the point, let its exports and downloads end, and repeat the command")
	}
	return nil
}
