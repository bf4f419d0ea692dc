package meta

import (
	"slices"

	"github.com/weirstor/weir/intercept/ident"
)

// Prefer names the nodes that a group prefers to all others. The leader uses it to move a replica
// off a node that is short of space. Names that are not those of members have no effect.
type Prefer struct {
	Group ident.GroupID
	Nodes []string
}

func (*Prefer) Kind() Kind { return KindPrefer }

func (m *Prefer) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	codeNames(c, &m.Nodes)
}

func (m *Prefer) apply(s *State, _ uint64) Result {
	if _, err := s.group(m.Group); err != nil {
		return Result{Err: err}
	}
	s.Members.prefer(m)
	return Result{Changed: s.adjustPlacement()}
}

func (m *Members) prefer(p *Prefer) {
	if m.preferred == nil {
		m.preferred = map[ident.GroupID][]string{}
	}
	m.preferred[p.Group] = p.Nodes
}

// rank is like the function rank, but puts the nodes that the group prefers first.
func (m *Members) rank(group ident.GroupID, names []string) []string {
	var first, rest []string
	for _, name := range rank(group, names) {
		if slices.Contains(m.preferred[group], name) {
			first = append(first, name)
		} else {
			rest = append(rest, name)
		}
	}
	return append(first, rest...)
}
