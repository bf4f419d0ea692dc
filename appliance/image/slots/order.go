package slots

import (
	"strings"

	debversion "pault.ag/go/debian/version"
)

// Older reports whether version a precedes b in Debian's version order (deb-version(5)). Digits
// compare numerically, and ~ sorts before everything, even the end of the string. So 1.2~rc1
// precedes 1.2, and 1.9 precedes 1.10.
func Older(a, b string) bool {
	return debversion.Compare(splitRevision(a), splitRevision(b)) < 0
}

// newest returns the later one of two versions; "" is older than all.
func newest(a, b string) string {
	if a == "" || b != "" && Older(a, b) {
		return b
	}
	return a
}

// splitRevision splits a version at its last hyphen. Unlike debversion.Parse, it accepts a version
// that starts with a letter, as an update file may have.
func splitRevision(v string) debversion.Version {
	version, revision, _ := strings.CutLast(v, "-")
	return debversion.Version{Version: version, Revision: revision}
}
