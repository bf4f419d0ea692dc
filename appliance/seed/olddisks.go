package seed

import (
	"path/filepath"

	"github.com/weirstor/weir/intercept/durable"
)

// OldDisks lists the outdated copies of each volume that has left a gateway for good, the best first.
type OldDisks map[string][]string

// OldDisksPath returns the file of the OldDisks in a gateway's data directory.
func OldDisksPath(data string) string { return filepath.Join(data, "moved.json") }

// ReadOldDisks returns an empty list if the file is missing or damaged, because it is only a hint.
func ReadOldDisks(data string) (old OldDisks) {
	if durable.ReadJSON(OldDisksPath(data), 16<<20, &old) != nil || old == nil {
		return OldDisks{}
	}
	return old
}

// HasMovedAway reports whether a volume has left the gateway with a data directory for good.
func HasMovedAway(data string) bool { return len(ReadOldDisks(data)) > 0 }
