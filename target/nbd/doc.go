// Package nbd implements the NBD server. The protocol is specified in doc/proto.md of the
// NetworkBlockDevice project, which comments cite as "proto.md" with a section title. "ext-header"
// refers to the extension on that project's branch extension-ext-header.
//
// The server supports the fixed newstyle handshake with the options LIST, INFO, GO, EXPORT_NAME,
// ABORT, STARTTLS, STRUCTURED_REPLY, LIST_META_CONTEXT, SET_META_CONTEXT and EXTENDED_HEADERS, and
// all commands of the transmission phase except the experimental RESIZE. It gets its devices from
// the Exports interface, which the owner of the volumes implements.
//
// # How a connection is served
//
// The handshake runs on the net.Conn with a deadline. The connection then becomes a conn with a
// transport. For plain TCP and Unix sockets the transport is a blocking file descriptor, because
// waiting in recv costs one wakeup less per request than waiting in Go's network poller. For TLS it
// is the tls.Conn.
//
// One goroutine per connection, the leader, receives and parses requests. Its working state is a
// lane: a receive buffer (the window), the requests parsed from that buffer, and the unsent
// replies. The leader works in passes. In each pass it receives all available data, hands the
// writes to target.WriteBatch together without copying them, executes fast commands inline, and
// sends all replies at once. At queue depth 1 a request thus costs one recv and one send, and 32
// requests together cost little more.
//
// Commands that have been slow on this device (see latencyTracker) go to the connection's worker
// goroutines instead. If an inline command blocks the leader for longer than stuckAfter, the
// server's monitor starts a new leader with a new lane, which continues receiving. The old leader
// finishes its command, sends its replies and exits. No command therefore delays the others for
// long, and fast commands pay nothing for this.
//
// # Limits
//
// Every length is validated before memory is allocated for it. Options.ConnBytes limits the memory
// of one connection, and Options.TotalBytes that of all connections. At a limit the server stops
// reading, so that the client waits. It never fails a request for lack of memory. A client is
// disconnected if it leaves a request half sent, or does not read its replies, for
// Options.StallTimeout.
package nbd
