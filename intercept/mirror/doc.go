// Package mirror copies a gateway's data directory to a second machine, one file operation at a
// time.
//
// The primary does all its I/O through an [FS]. The secondary runs [Serve]. While the two are
// paired, the secondary holds a state that the primary's disk could have after a loss of power, so
// a takeover is an ordinary start. The package knows nothing about file formats, TLS or the
// election of a primary. Its caller supplies the connections, and decides who may acknowledge
// writes.
//
// An FS is in one of these states:
//
//	state      entered by                      writes                 syncs
//	single     New, Disable                    local                  local
//	alone      Enable, ContinueAlone           local, and recorded    local
//	                                           in the dirty map
//	resyncing  Attach and Link.Resync          also sent              local
//	paired     Link.Resync returning nil       also sent              wait for both disks
//
// A failure of the link or of the secondary never reaches the callers of an FS. If the link breaks
// while the FS is paired, syncs block until ContinueAlone. docs/dev/formats/mirror.md specifies the
// protocol.
package mirror
