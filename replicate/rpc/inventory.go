package rpc

import "slices"

// The values of Sighting.State.
const (
	SightingProtected = "protected" // the gateway protects this copy
	SightingRunning   = "running"   // a copy that nobody protects is running
	SightingPaused    = "paused"    // such a copy is paused
	SightingOff       = "off"
	SightingLeft      = "left" // the machine was migrated away from the gateway's host
)

// SightingBy returns the sighting of a gateway, or nil. m may be nil.
func (m *MachineRecord) SightingBy(gateway string) *Sighting {
	if i := slices.IndexFunc(m.GetSightings(), func(s *Sighting) bool { return s.GetGateway() == gateway }); i >= 0 {
		return m.Sightings[i]
	}
	return nil
}

// SetSighting replaces the sighting of a gateway. An empty state removes it.
func (m *MachineRecord) SetSighting(gateway, state string, note []byte) {
	switch old := m.SightingBy(gateway); {
	case state == "":
		m.Sightings = slices.DeleteFunc(m.Sightings, func(s *Sighting) bool { return s.GetGateway() == gateway })
	case old != nil:
		old.State, old.Note = state, note
	default:
		m.Sightings = append(m.Sightings, &Sighting{Gateway: gateway, State: state, Note: note})
	}
}
