// Command numbers makes the writes of package numbered to files in a guest, until it is killed. It
// continues after the writes that the files already hold.
//
//	numbers SLOTS STRIDE PROGRESS FILE...
//
// The file PROGRESS holds the number of writes that have returned.
package main
