package api

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/target/shell"
)

// Called reports whether name is the group's name, its UUID, GATEWAY/NAME here or at its home, or
// the name of its machine.
func (g Group) Called(name string) bool {
	isOwnName := name == g.Name || name == g.ID || name == g.FullName()
	isOtherName := name == g.Machine || name == g.Home() || name == g.ServedFor
	return isOwnName || (name != "" && isOtherName)
}

// Matching returns the groups that a name may stand for. The name of a VM counts only if no group
// is called so, and a retired machine only if no other one matches.
func (s Status) Matching(name string) []Group {
	for _, retired := range []bool{false, true} {
		for _, matches := range []func(Group, string) bool{Group.Called, Group.hasVM, Group.isOutdatedCopyOf} {
			found := slices.DeleteFunc(slices.Clone(s.Groups), func(g Group) bool { return !matches(g, name) || !retired && !g.FreeAt.IsZero() })
			if len(found) > 0 {
				return found
			}
		}
	}
	return nil
}

func (g Group) hasVM(name string) bool { return name != "" && name == g.VMName }

// isOutdatedCopyOf reports whether g is the read-only copy that a gateway of the standby site has
// kept of the group GATEWAY/GROUP. That gateway's messages still use the name at home.
func (g Group) isOutdatedCopyOf(name string) bool {
	gateway, group, isFullName := strings.Cut(name, "/")
	isReadOnly := g.Replication == "blocked" || g.Replication == "fenced"
	return isFullName && g.Gateway == nil && isReadOnly && g.Name == gateway+"-"+group
}

// Group returns the group with the given name. It returns ErrNotFound if there is none, and
// ErrConflict if there are several, which can happen at a provider.
func (s Status) Group(name string) (Group, error) {
	found := s.Matching(name)
	if own := slices.DeleteFunc(slices.Clone(found), func(g Group) bool { return g.Machine != name }); len(own) == 1 && s.Role == RoleProvider {
		found = own
	} else if i := slices.IndexFunc(found, func(g Group) bool { return g.Gateway == nil && g.Name == name }); i >= 0 {
		found = found[i : i+1] // a gateway's own names take precedence
	}

	switch len(found) {
	case 0:
		return Group{}, WithAdvice(fmt.Errorf("%w: group %q", ErrNotFound, name), Step("to see the groups, run", "weir group list"))
	case 1:
		return found[0], nil
	}

	return Group{}, Advise(fmt.Errorf("%w: %d groups are called %q", ErrConflict, len(found), name),
		"name one as GATEWAY/GROUP or by its UUID, such as %s or %s", found[0].FullName(), found[0].ID)
}

// NameOf returns an unambiguous name for a group: its title, its full name, or its UUID if other
// groups share both.
func (s Status) NameOf(g Group) string {
	for _, name := range []string{g.Title(), g.FullName()} {
		if found, err := s.Group(name); err == nil && found.ID == g.ID && g.Name != "" {
			return name
		}
	}
	return g.ID
}

// TitleOf returns the title of a group that is served at the standby site, given a name that the
// group or its record has there. It returns any other name unchanged.
func (s Status) TitleOf(name string) string {
	for i := range s.Groups {
		g := &s.Groups[i]
		served := g.ServedFor != "" || g.Home() != ""
		renamed := name == g.Name && !strings.HasSuffix(g.Title(), "/"+name)
		matches := name == g.FullName() || name == g.Machine || renamed
		if served && name != "" && matches {
			return g.Title()
		}
	}
	return name
}

// Has reports whether a volume belongs to the group.
func (g Group) Has(v Volume) bool {
	if v.GroupID != "" {
		return v.GroupID == g.ID
	}
	return v.Group == g.Name
}

// GroupArgument returns the text to append to a suggested command for a group: a space and the
// name. It returns "" for main, because a command needs no name if main is the only group, and asks
// for one otherwise.
func GroupArgument(name string) string {
	if name == DefaultGroup || name == "" {
		return ""
	}
	return " " + shell.Word(name)
}
