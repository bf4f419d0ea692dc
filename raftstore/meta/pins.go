package meta

import (
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// MaxPins is the maximum number of pins in a cluster.
const MaxPins = 1 << 16

// Pins holds the pins of all groups.
type Pins struct{ byID map[ident.UUID]Pin }

// Pin protects a point from retention while a clone or an export reads it.
type Pin struct {
	ID    ident.UUID
	Point ident.Point
	Owner string // who releases the pin: the role and name from its certificate
	Note  string // human-readable description
}

func (p *Pin) code(c *coder) {
	c.fixed(p.ID[:])
	codePoint(c, &p.Point)
	c.text(&p.Owner, MaxTextBytes)
	c.text(&p.Note, MaxTextBytes)
}

// AddPin pins a kept point.
type AddPin struct{ Pin Pin }

// RemovePin releases a pin.
type RemovePin struct{ ID ident.UUID }

func (*AddPin) Kind() Kind    { return KindAddPin }
func (*RemovePin) Kind() Kind { return KindRemovePin }

func (m *AddPin) code(c *coder) { m.Pin.code(c) }

func (m *RemovePin) code(c *coder) { c.fixed(m.ID[:]) }

// apply is idempotent: adding an identical pin again succeeds.
func (m *AddPin) apply(s *State, _ uint64) Result {
	if m.Pin.ID.IsZero() || m.Pin.Owner == "" {
		return refuse(rpc.ErrBadRequest, "pin %+v", m.Pin)
	}

	if have, ok := s.Pins.byID[m.Pin.ID]; ok {
		if have == m.Pin {
			return Result{}
		}
		return refuse(rpc.ErrExists, "pin %s of %s keeps point %s", have.ID, have.Owner, have.Point)
	}

	if _, err := s.Find(m.Pin.Point); err != nil {
		return Result{Err: err}
	}
	if len(s.Pins.byID) == MaxPins {
		return refuse(rpc.ErrFull, "%d pins", MaxPins)
	}

	s.metadataVersion++
	s.Pins.byID[m.Pin.ID] = m.Pin
	return Result{}
}

func (m *RemovePin) apply(s *State, _ uint64) Result {
	if _, ok := s.Pins.byID[m.ID]; !ok {
		return refuse(rpc.ErrUnknown, "pin %s", m.ID)
	}
	s.metadataVersion++
	delete(s.Pins.byID, m.ID)
	return Result{}
}

// All returns the pins sorted by ID.
func (ps *Pins) All() []Pin {
	return sorted(ps.byID, func(a, b Pin) int { return slices.Compare(a.ID[:], b.ID[:]) })
}

// of returns a pin of the point.
func (ps *Pins) of(p ident.Point) (Pin, bool) {
	for _, pin := range ps.All() {
		if pin.Point == p {
			return pin, true
		}
	}
	return Pin{}, false
}

// pinned returns the numbers of the points of a group that are pinned.
func (s *State) pinned(id ident.GroupID) map[uint64]bool {
	var out map[uint64]bool
	for _, p := range s.Pins.byID {
		if p.Point.Group != id {
			continue
		}
		if out == nil {
			out = make(map[uint64]bool)
		}
		out[s.Number(p.Point)] = true
	}
	return out
}

// takePins copies from another State the pins of a group whose points exist in s.
func (s *State) takePins(from *State, id ident.GroupID) {
	for _, p := range from.Pins.byID {
		if p.Point.Group == id && s.Number(p.Point) != 0 {
			s.Pins.byID[p.ID] = p
		}
	}
}
