package meta

import (
	"time"

	"github.com/weirstor/weir/replicate/rpc"
)

// The minimum and default values of Autopilot.Grace.
const (
	GraceMin     = time.Minute
	GraceDefault = time.Hour
)

// Autopilot configures whether the leader automatically removes unreachable members. The zero value
// disables removal.
type Autopilot struct {
	Cleanup bool
	Grace   time.Duration // how long a member must have been unreachable; at least GraceMin
	Keep    uint32        // minimum number of members to keep; 0 means the replication factor
}

func (a *Autopilot) code(c *coder) {
	c.flag(&a.Cleanup)
	grace := int64(a.Grace)
	c.varint(&grace)
	a.Grace = time.Duration(grace)
	c.uint32(&a.Keep)
}

// SetAutopilot replaces the autopilot settings.
type SetAutopilot struct{ Autopilot Autopilot }

func (*SetAutopilot) Kind() Kind { return KindSetAutopilot }

func (m *SetAutopilot) code(c *coder) { m.Autopilot.code(c) }

func (m *SetAutopilot) apply(s *State, _ uint64) Result {
	a := m.Autopilot
	if a.Cleanup && a.Grace < GraceMin {
		return refuse(rpc.ErrBadRequest, "a grace period of %v is too short; give at least %v", a.Grace, GraceMin)
	}
	if a.Keep > MaxNodes {
		return refuse(rpc.ErrBadRequest, "keep %d of at most %d nodes", a.Keep, MaxNodes)
	}
	s.Members.autopilot = a
	return Result{}
}

// Autopilot returns the autopilot settings with defaults filled in. Keep is never 0.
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
