package api

import (
	"fmt"

	"github.com/weirstor/weir/admin/shell"
)

// Called reports whether name is the group's name, its UUID, or GATEWAY/NAME.
func (g Group) Called(name string) bool {
	return name == g.Name || name == g.ID || name == g.FullName()
}

// Group returns the group that is so called: ErrNotFound when none is, ErrConflict when several are, as they can be at a provider.
func (s Status) Group(name string) (Group, error) {
	var found []Group
	for _, g := range s.Groups {
		if g.Called(name) {
			found = append(found, g)
		}
	}
	switch len(found) {
	case 0:
		return Group{}, Advise(fmt.Errorf("%w: group %q", ErrNotFound, name), "weir group list names them")
	case 1:
		return found[0], nil
	}
	return Group{}, Advise(fmt.Errorf("%w: %d groups are called %q", ErrConflict, len(found), name),
		"name one as GATEWAY/GROUP or by its UUID, such as %s or %s", found[0].FullName(), found[0].ID)
}

// NameOf returns what a person calls a group by: its full name, or its UUID where that would mean several.
func (s Status) NameOf(g Group) string {
	if _, err := s.Group(g.FullName()); err != nil || g.Name == "" {
		return g.ID
	}
	return g.FullName()
}

// Has reports whether a volume is the group's.
func (g Group) Has(v Volume) bool {
	if v.GroupID != "" {
		return v.GroupID == g.ID
	}
	return v.Group == g.Name
}

// GroupArgument is what follows a command that is printed for a group: a space and its name; nothing for main, which needs none
// where it is alone, and is asked for elsewhere.
func GroupArgument(name string) string {
	if name == DefaultGroup || name == "" {
		return ""
	}
	return " " + shell.Word(name)
}
