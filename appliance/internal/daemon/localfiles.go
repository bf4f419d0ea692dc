package daemon

import (
	"path"
	"strings"
)

// PairDir is the subdirectory of the data directory that holds this machine's own state in a pair.
const PairDir = "pair"

// SavedBlocksDir is the subdirectory in which a failback saves blocks if the host has no directory
// for images.
const SavedBlocksDir = "saved-blocks"

// SeedsDir is the subdirectory that describes the disk images that were carried to this machine.
const SeedsDir = "seeds"

// localFiles are the patterns, as in path.Match, of the names in the data directory that belong to
// one machine.
var localFiles = []string{
	"lock",
	"run",        // the addresses and the token of the running process, and its spare
	PairDir,      // the machine's role, generation and key
	"hooks",      // installed by the administrator, like the configuration
	"traces",     // recorded for analysis
	"provider",   // remains if the directory was used by weir up
	"lost+found", // if the data directory is the root of a file system

	SavedBlocksDir, SeedsDir, // they belong to the disks of this machine

	"import-*", ".weir-doctor-*", // temporary files
	"groups/*/accept-loss", "groups/*/start-empty", "access/start-empty", // created by the administrator for one start
	"vms/*/lock", "vms/*/frozen*", // refer to processes on this machine
	"vms/*/host", // tells the machines of a pair apart
}

// IsLocal reports whether a pair leaves a file or directory out of its mirror. name is clean and
// relative to the data directory.
func IsLocal(name string) bool {
	parts := strings.Split(name, "/")
	for _, pattern := range localFiles {
		depth := min(strings.Count(pattern, "/")+1, len(parts))
		if match, _ := path.Match(pattern, path.Join(parts[:depth]...)); match { // the patterns are valid
			return true
		}
	}
	return false
}
