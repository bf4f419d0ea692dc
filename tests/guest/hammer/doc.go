// Command hammer sends random requests to a block device for some seconds and then verifies its
// whole content. It runs in a guest, and detects writes that the kernel's initiator or Weir's
// frontend lost, misplaced or invented.
//
//	hammer -seconds N -writers W -seed S DEVICE
//
// The device is divided into slots of 64 KiB. Each writer owns every W-th slot, so it always knows
// the expected content. Writers use direct I/O to write, discard, zero, read back and flush. Each
// written block is derived from its offset and write number. Any I/O error or unexpected content
// ends the program with status 1. On success it prints the request counts, the highest latency, and
// the SHA-256 sum of the device's expected content.
package main
