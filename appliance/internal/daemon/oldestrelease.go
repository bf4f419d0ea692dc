package daemon

import (
	"os"
	"path/filepath"
)

// OldestRelease is the oldest release that can open everything that this build stores by itself. It
// does not depend on what a data directory holds at the moment, because a background task may store
// a newer format between the choice of a rollback and the restart.
//
// Raise it with any change of a format that the release cannot read, here and in the package's
// prerm. TestDowngrade goes back to it.
const OldestRelease = "0.6.0"

// journalRelease is the oldest release that can open the data of a node whose cluster has assembled
// a point or has a rule with a journal, and of a gateway that has stored such a rule. Only an
// operator's request brings that about.
const journalRelease = "0.7.0"

// journalMarker returns the path of the empty file that records this. The package's prerm knows the
// path too.
func journalMarker(data string) string {
	return filepath.Join(data, "needs-"+journalRelease)
}

// OldestReleaseFor returns the oldest release that can open all of the data directories.
func OldestReleaseFor(directories ...string) string {
	for _, data := range directories {
		if _, err := os.Lstat(journalMarker(data)); err == nil {
			return journalRelease
		}
	}
	return OldestRelease
}

// MarkJournalUsed records durably that the data directory needs journalRelease. It can be repeated.
func (s *Process) MarkJournalUsed() error {
	if OldestReleaseFor(s.Config.Data) == journalRelease {
		return nil
	}
	return s.Files.Replace(journalMarker(s.Config.Data), nil)
}
