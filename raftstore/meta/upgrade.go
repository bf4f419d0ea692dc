package meta

import (
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// LevelDeltas is the first feature level at which commands and snapshots contain commit deltas and
// groups can be deleted.
const LevelDeltas = 6

// LevelProtection is the first feature level with machine definitions and recovery plans.
const LevelProtection = 7

// LevelPairs is the first feature level at which the cluster is the witness of gateway pairs.
const LevelPairs = 8

// LevelReferences is the first feature level at which objects in the bucket may refer to blocks
// instead of repeating them. Those may be blocks of other groups, so from this level on every
// member confirms the deletion of an object.
const LevelReferences = 9

// LevelInventory is the first feature level with records of machines and hosts.
const LevelInventory = 10

// LevelHistory is the first feature level with a minimum retention, defaults that an operator sets,
// and retired machines.
const LevelHistory = 11

// LevelServing is the first feature level at which nodes ask gateways to serve groups of attached
// volumes.
const LevelServing = 12

// LevelJournal is the first feature level with assembled points, and with rules that set the length
// of the journal. The journal of the built-in default rule needs no level.
const LevelJournal = 13

// LevelKeyed is the first feature level with keyed leaves. SetLeafKey enables it.
const LevelKeyed = 14

// Upgrade records that every member supports the commands of a feature level. From then on, a
// leader may propose those commands without asking the members, even while one is unreachable.
type Upgrade struct {
	Level uint32
	// Default, unless it is zero, becomes the retention rule for new groups. Existing groups that
	// have the previous default rule are marked RuleOutdated.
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

	s.metadataVersion++
	s.upgrade.Level = m.Level
	if m.Default.IsZero() || s.defaults.HasRule {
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

// Level returns the feature level of the last Upgrade, or 0 if there was none.
func (s *State) Level() uint32 { return s.upgrade.Level }

// DefaultRule returns the rule that a new group gets.
func (s *State) DefaultRule() Rule {
	if s.defaults.HasRule {
		return s.defaults.Rule
	}
	if s.upgrade.Default.IsZero() {
		return Rule{Last: s.keepLast}
	}
	return s.upgrade.Default
}

// RuleOrigin records how a group got its retention rule. The values are part of the stored format.
type RuleOrigin uint32

const (
	RuleGiven    RuleOrigin = 0 // set when the group was created, by a change of the default, or explicitly below LevelHistory
	RuleOutdated RuleOrigin = 1 // the default from before an Upgrade, which nobody has confirmed
	RuleAdopted  RuleOrigin = 2 // set by AdoptDefault
	RuleOwn      RuleOrigin = 3 // set explicitly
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
