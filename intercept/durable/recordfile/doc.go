// Package recordfile stores a JSON object so that it survives damage to any one file. A daemon
// uses it for the records whose loss or change would put data at risk, such as the record of an
// unfinished revert. docs/dev/formats/README.md specifies the format.
//
// Each record is stored twice, with a checksum and a generation. A reader takes the valid file with
// the higher generation, so a file that is missing, damaged or older is noticed and repaired. A
// record counts as absent only if both files are.
//
// A file that has neither a checksum nor a generation was written by an earlier release or by an
// operator, and takes precedence.
//
// # JSON records are stored twice
//
// The absence of a small file can have a meaning: without revert.json no revert is unfinished,
// without protection.json a group is an ordinary one, and without access rules no host may
// attach. Listing these files in the checkpoint would detect their loss, but could not repair it,
// and would not cover the files outside a group's directory. Each record
// (docs/dev/formats/README.md) is therefore two files with a checksum and a generation.
//
// The cost is a second atomic replacement for each change, which is never on the path of a host's
// write. The loss of both files is detected where another file says that the record must exist: the
// checkpoint for protection.json, revert.used for revert.json, and gateway.json for the access
// rules.
package recordfile
