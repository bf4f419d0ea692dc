package api

import "regexp"

var qualifier = regexp.MustCompile(`\.id-[0-9a-f]{8}$`)

// QualifiedName returns the name under which a gateway holds the group of a machine from another
// host, if the group's own name stands for a different machine. groupID is the group's UUID.
func QualifiedName(group, groupID string) string {
	return UnqualifiedName(group) + ".id-" + groupID[:min(len(groupID), 8)]
}

// UnqualifiedName reverses QualifiedName, and returns any other name unchanged.
func UnqualifiedName(group string) string { return qualifier.ReplaceAllLiteralString(group, "") }
