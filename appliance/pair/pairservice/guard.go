package pairservice

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/mirror"
)

// guardOf implements pair.Options.Guard for the data directory data. The gateway verifies or
// rebuilds the files that have no guard, or can do without them.
func guardOf(data, name string) mirror.Guard {
	is := func(patterns ...string) bool {
		return slices.ContainsFunc(patterns, func(pattern string) bool {
			match, _ := path.Match(pattern, name) // the patterns are valid
			return match
		})
	}

	switch {
	case is(GroupsDir+"/*", "unsent/*.qcow2", "unsent/*.img", "clones/*.data", "clones/*.map"):
		return mirror.KeepIfMissing
	case strings.HasSuffix(name, ".json"+recordfile.BackupSuffix), is("admin/alerts.json"):
		return mirror.SaveIfMissing
	case is("admin/users.json", "admin/receivers.json", "access/key", "members"), is("reservations/*") && path.Ext(name) == "":
		return mirror.RestoreIfChanged
	case is("web/*.crt", "web/*.key", "nbd-tls/*.crt", "nbd-tls/*.key"):
		if certs.CheckWeb(filepath.Join(data, path.Dir(name))) != nil {
			return mirror.RestoreIfChanged
		}
		return mirror.SaveIfDifferent // an administrator may have installed it
	case is("certs/*", "certs/*/*", "admin/audit/*.log"):
		return mirror.SaveIfDifferent
	}

	return mirror.Unguarded
}
