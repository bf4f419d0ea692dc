package meta

import (
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// The length of the journal in the built-in default rule, and the longest that a rule may set.
const (
	DefaultJournal = 24 * time.Hour
	MaxJournal     = 30 * 24 * time.Hour
)

// JournalOf returns for how long the nodes keep the journal of a group. The journal itself is not
// part of the State.
func (s *State) JournalOf(id ident.GroupID) time.Duration {
	g := s.groups[id]
	switch {
	case g == nil:
		return 0
	case s.hasDefaultRule(g):
		return s.DefaultJournalLength()
	}
	return time.Duration(g.journal) * time.Second
}

// DefaultJournalLength returns the length of the journal that belongs to DefaultRule. A default
// that an operator has chosen has only the journal that was set with it.
func (s *State) DefaultJournalLength() time.Duration {
	switch {
	case s.defaults.HasRule:
		return time.Duration(s.defaults.journal) * time.Second
	case s.upgrade.Default.IsZero():
		return 0
	}
	return DefaultJournal
}

// CheckJournalLength returns rpc.ErrBadRequest for a journal that is longer than MaxJournal.
func CheckJournalLength(seconds uint32) error {
	if length := time.Duration(seconds) * time.Second; length > MaxJournal {
		return refuse(rpc.ErrBadRequest, "a journal of %v, at most 30 days", length).Err
	}
	return nil
}

// SetJournalRule is SetMinuteRule for a rule with a journal.
type SetJournalRule struct {
	SetMinuteRule
	Seconds uint32
}

func (*SetJournalRule) Kind() Kind { return KindSetJournalRule }

func (m *SetJournalRule) code(c *coder) {
	m.SetMinuteRule.code(c)
	c.uint32(&m.Seconds)
}

func (m *SetJournalRule) apply(s *State, index uint64) Result {
	if err := CheckJournalLength(m.Seconds); err != nil {
		return Result{Err: err}
	}
	r := m.SetRule.apply(s, index)
	if r.Err == nil {
		s.groups[m.Group].journal = m.Seconds
	}
	return r
}

// SetJournalDefaults is SetDefaults for a default rule with a journal.
type SetJournalDefaults struct {
	SetDefaults
	Seconds uint32
}

func (*SetJournalDefaults) Kind() Kind { return KindSetJournalDefaults }

func (m *SetJournalDefaults) code(c *coder) {
	m.SetDefaults.code(c)
	c.uint32(&m.Seconds)
}

func (m *SetJournalDefaults) apply(s *State, index uint64) Result {
	if err := CheckJournalLength(m.Seconds); err != nil {
		return Result{Err: err}
	}

	// The previous default becomes a retired machine's own rule, together with its journal.
	retired := map[*group]time.Duration{}
	for id, g := range s.groups {
		if s.Retired(id) {
			retired[g] = s.JournalOf(id)
		}
	}

	r := m.SetDefaults.apply(s, index)
	if r.Err != nil || !m.HasRule {
		return r
	}

	s.defaults.journal = m.Seconds
	for g, length := range retired {
		g.journal = uint32(length / time.Second)
	}

	return r
}

func (g *group) codeJournal(c *coder) { c.uint32(&g.journal) }

func (d *storedDefaults) codeJournal(c *coder) { c.uint32(&d.journal) }
