// Package approx encodes the corrections that turn approximate copies into the wanted content.
//
// When a program is rebuilt, its code and data move, and every address that refers to them changes. The new program is a
// series of copies from the old one with many wrong words. A correction adds a difference to a little-endian word of four
// bytes. The model predicts both the places and the differences: it reads each word as a relative and as an absolute
// address, and looks up how far the content at that address has moved. It learns those moves from the copies and from
// earlier corrections, so it needs no knowledge of file formats or instruction sets.
//
// The model is part of the pack format. Any change to its predictions needs a new frame type.
package approx
