package meta

import (
	"time"

	"github.com/weirstor/weir/replicate/rpc"
)

// Limits of Autopilot.
const (
	GraceMin     = time.Minute
	GraceDefault = time.Hour
)

// Autopilot says whether the leader removes members that are gone, by itself. The zero value: it does not.
type Autopilot struct {
	Cleanup bool
	Grace   time.Duration // how long a member must not have answered; at least GraceMin
	Keep    uint32        // members that are left at least; 0: as many as a group has replicas
}

func (a *Autopilot) code(c *coder) {
	c.flag(&a.Cleanup)
	grace := int64(a.Grace)
	c.varint(&grace)
	a.Grace = time.Duration(grace)
	c.uint32(&a.Keep)
}

// SetAutopilot replaces the settings.
type SetAutopilot struct{ Autopilot Autopilot }

func (*SetAutopilot) Kind() Kind { return KindSetAutopilot }

func (m *SetAutopilot) code(c *coder) { m.Autopilot.code(c) }

func (m *SetAutopilot) apply(s *State, _ uint64) Result {
	a := m.Autopilot
	if a.Cleanup && a.Grace < GraceMin {
		return refuse(rpc.ErrBadRequest, "a node that does not answer for %v is not dead; give at least %v", a.Grace, GraceMin)
	}
	if a.Keep > MaxNodes {
		return refuse(rpc.ErrBadRequest, "keep %d of at most %d nodes", a.Keep, MaxNodes)
	}
	s.Members.autopilot = a
	return Result{}
}

// Autopilot returns the settings; Keep is never 0.
func (m *Members) Autopilot() Autopilot {
	a := m.autopilot
	if a.Grace == 0 {
		a.Grace = GraceDefault
	}
	if a.Keep == 0 {
		a.Keep = m.replicas
	}
	return a
}
