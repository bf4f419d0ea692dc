// Package firstsync tracks the progress of a volume's first sync with a bitmap of the parts that
// the provider does not have yet. Initially the whole volume is pending, and at the end none of it
// is. docs/dev/formats/write-log.md, section 5.2, specifies the file format.
package firstsync
