package appliance

import "github.com/weirstor/weir/intercept/vfs"

// Storage says how a gateway uses its data directory. The zero value is a single gateway on vfs.OS.
type Storage struct {
	// FS receives every change to the data directory, except to the files that daemon.IsLocal
	// names. It must apply the change to the operating system's file system before it returns,
	// because many files are read from there.
	FS vfs.FS
	// InPair says that the gateway is one of a pair.
	InPair bool
}
