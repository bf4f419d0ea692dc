// Package iscsi implements the iSCSI target (RFC 7143). Each volume appears as LUN 0 of its own
// target.
//
// A session has one connection. One goroutine at a time, the reader, reads its PDUs (see
// readerRole). The reader executes commands inline if the device has been completing them quickly,
// and passes writes that arrived together to the device as one batch. Slower commands run in worker
// goroutines, so the commands of a session run concurrently and are answered as they finish. If an
// inline command blocks unexpectedly, a new goroutine takes over as the reader. Responses are
// queued in an outbox, and the first goroutine that finds it idle sends all of them with one call.
//
// Memory is bounded by flow control, never by failing commands. The command window limits the
// number of commands and their unsolicited data. A budget per connection decides when write data is
// solicited (R2T) and when a read starts. Each session gets an equal share of the total memory, so
// no session has to wait for another.
//
// The error recovery level is 0: a protocol error or a digest mismatch ends the connection and with
// it the session.
//
// Subpackage wire encodes and decodes PDUs, scsi implements the logical unit, and initiator is a
// small client.
package iscsi
