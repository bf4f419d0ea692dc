package meta

import (
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// LevelDeltas is the level from which on commands and snapshots have deltas of commits, and groups can be deleted.
const LevelDeltas = 6

// Upgrade says that every member applies the commands of a level. From then on a leader may propose them unasked, also while a member is away.
type Upgrade struct {
	Level uint32
	// Default, unless it is zero, is the rule of groups that begin from now on. Those that have the rule which new groups got so far
	// become RuleOutdated.
	Default Rule
}

func (*Upgrade) Kind() Kind { return KindUpgrade }

func (m *Upgrade) code(c *coder) {
	c.uint32(&m.Level)
	m.Default.codeWithMinutes(c)
}

func (m *Upgrade) apply(s *State, _ uint64) Result {
	if m.Level <= s.upgrade.Level {
		return Result{}
	}
	s.described++
	s.upgrade.Level = m.Level
	if m.Default.IsZero() {
		return Result{}
	}
	for id, g := range s.groups {
		if s.RuleOf(id) == s.DefaultRule() {
			g.origin = RuleOutdated
		}
	}
	s.upgrade.Default = m.Default
	return Result{}
}

// Level returns the level of the last Upgrade; 0: there was none.
func (s *State) Level() uint32 { return s.upgrade.Level }

// DefaultRule returns the rule that a new group gets.
func (s *State) DefaultRule() Rule {
	if s.upgrade.Default.IsZero() {
		return Rule{Last: s.keepLast}
	}
	return s.upgrade.Default
}

// RuleOrigin says how a group came by its rule. The numbers are part of the format.
type RuleOrigin uint32

const (
	RuleGiven    RuleOrigin = 0 // at the group's beginning, or by somebody since
	RuleOutdated RuleOrigin = 1 // it was the default before an Upgrade, and nobody has confirmed it
	RuleAdopted  RuleOrigin = 2 // by AdoptDefault
)

// AdoptDefault gives the default rule to a group whose rule is RuleOutdated.
type AdoptDefault struct{ Group ident.GroupID }

func (*AdoptDefault) Kind() Kind { return KindAdoptDefault }

func (m *AdoptDefault) code(c *coder) { c.fixed(m.Group.UUID[:]) }

func (m *AdoptDefault) apply(s *State, _ uint64) Result {
	g, err := s.group(m.Group)
	if err != nil {
		return Result{Err: err}
	}
	if g.origin != RuleOutdated {
		return refuse(rpc.ErrExists, "a rule of group %s that was chosen", g.id)
	}
	s.setRule(g, s.DefaultRule())
	g.origin = RuleAdopted
	return Result{}
}

func (g *group) codeOrigin(c *coder) { c.uint32((*uint32)(&g.origin)) }
