// Package recordfile stores a JSON object so that it survives damage to any one file. A gateway uses it for the records whose loss or
// change would put data at risk, such as the record of an unfinished revert. docs/formats/README.md specifies the format.
//
// Each record is stored twice, with a checksum and a generation. A reader takes the valid file with the higher generation, so a file
// that is missing, damaged or older is noticed and repaired. A record counts as absent only if both files are.
//
// A file that has neither a checksum nor a generation was written by an earlier release or by an operator, and takes precedence.
package recordfile
