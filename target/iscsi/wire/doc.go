// Package wire implements the parts of iSCSI (RFC 7143) that the target and the initiator share:
// PDU headers, framing with padding and digests, and text keys with their negotiation rules. It
// holds no session state.
//
// Vocabulary: a PDU is a protocol data unit, that is, one iSCSI message. BHS is its 48-byte basic
// header segment, and AHS are its additional header segments. ITT and TTT are the task tags chosen
// by the initiator and the target. A data segment is padded to four bytes and may be followed by a
// CRC-32C digest.
package wire
