// Package audit records who changed what, in an append-only log in DATA/admin/audit.
//
// A change takes two lines. The first has the caller, the action, the source address and the state
// before, and is on stable storage before the change begins. The second has the outcome and the
// state after, and is on stable storage before the response. A change that a crash interrupts is
// therefore logged without an outcome. If the log cannot be written, for example on a full disk,
// changes continue, because an operator must be able to free space. The error then goes to the
// process's log and to the events.
//
// # Format, version 1
//
//	FIRST.log      FIRST is the number of the first entry that begins in the file, 20 digits
//	line           CRC JSON \n       CRC is the CRC-32C of JSON, 8 hexadecimal digits
//	JSON           {"v":1,"begin":entry} or {"v":1,"seq":N,"end":{"time","status","problem","after"}}
//
// A new file begins when the current one reaches segmentBytes, and the oldest is removed when there
// are more than segmentsMax. At startup, anything after the last complete line is truncated,
// because it was never acknowledged. A query skips and counts lines whose CRC does not match.
package audit
