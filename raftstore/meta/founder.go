package meta

import (
	"github.com/weirstor/weir/intercept/ident"
)

// Founder returns the gateway that created a group, or "" if the group is unknown or has no point.
func (s *State) Founder(id ident.GroupID) string {
	if g := s.groups[id]; g != nil {
		return g.founder()
	}
	return ""
}
