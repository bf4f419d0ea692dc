package meta

import (
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Defaults are the settings that an operator has chosen for all groups and machines that have none
// of their own.
type Defaults struct {
	HasRule bool
	Rule    Rule

	HasStandby       bool
	StandbyDirectory string // empty: none
	StandbyNode      string
}

func (d *Defaults) code(c *coder) {
	c.flag(&d.HasRule)
	d.Rule.codeWithMinutes(c)
	c.flag(&d.HasStandby)
	c.text(&d.StandbyDirectory, MaxTextBytes)
	c.text(&d.StandbyNode, MaxTextBytes)
}

type storedDefaults struct {
	version uint64 // counts the changes, so that a recovery can choose the newest value
	journal uint32 // in seconds, with HasRule; it has a snapshot record of its own
	Defaults
}

func (d *storedDefaults) code(c *coder) {
	c.uvarint(&d.version)
	d.Defaults.code(c)
}

// Defaults returns what SetDefaults has set. DefaultRule returns the rule that is in force.
func (s *State) Defaults() Defaults { return s.defaults.Defaults }

// FollowsDefault reports whether a group's rule changes with the default. The rule of a retired
// machine does not.
func (s *State) FollowsDefault(id ident.GroupID) bool {
	g := s.groups[id]
	return g != nil && !s.Retired(id) && (g.origin == RuleOutdated || s.hasDefaultRule(g))
}

// hasDefaultRule reports whether a group has the present default rule. Earlier releases did not
// record who chose a rule, so one that equals the default counts as the default.
func (s *State) hasDefaultRule(g *group) bool {
	return g.origin != RuleOutdated && g.origin != RuleOwn && s.RuleOf(g.id) == s.DefaultRule()
}

// SetDefaults replaces the parts of the defaults that it has.
type SetDefaults struct{ Defaults }

func (*SetDefaults) Kind() Kind { return KindSetDefaults }

func (m *SetDefaults) apply(s *State, _ uint64) Result {
	if m.Rule.calendar() && m.Rule.Last == 0 {
		return refuse(rpc.ErrBadRequest, "the default rule must keep at least the last point")
	}

	d := &s.defaults
	if m.HasRule {
		for id, g := range s.groups {
			if s.FollowsDefault(id) {
				s.setRule(g, m.Rule)
			} else {
				g.origin = RuleOwn // the new default may equal its rule
			}
		}
		d.HasRule, d.Rule = true, m.Rule
		d.journal = 0
	}

	if m.HasStandby {
		d.HasStandby, d.StandbyDirectory, d.StandbyNode = true, m.StandbyDirectory, m.StandbyNode
	}

	d.version++
	s.metadataVersion++
	return Result{}
}

// FollowDefault replaces a group's own rule by the default.
type FollowDefault struct{ Group ident.GroupID }

func (*FollowDefault) Kind() Kind { return KindFollowDefault }

func (m *FollowDefault) code(c *coder) { c.fixed(m.Group.UUID[:]) }

func (m *FollowDefault) apply(s *State, _ uint64) Result {
	g, err := s.group(m.Group)
	if err == nil {
		s.setRule(g, s.DefaultRule())
	}
	return Result{Err: err}
}

// setOwnRule gives a group a rule that no change of the default replaces.
func (s *State) setOwnRule(g *group, r Rule) {
	if s.setRule(g, r); s.Level() >= LevelHistory {
		g.origin = RuleOwn
	}
}
