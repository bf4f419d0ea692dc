// Package qmp is a client for the QEMU Machine Protocol and for the QEMU guest agent, which uses
// the same messages. It discards events. The protocol is specified in QEMU's
// docs/interop/qmp-spec.rst.
package qmp
