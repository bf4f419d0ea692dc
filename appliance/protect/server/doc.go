// Package server is the agent that protects a running Linux server. It is a protect.Source that
// runs on the server itself, and reaches its gateway over TLS with a token that is valid for this
// machine only.
//
//	host     finds the disks, the mounts and the hardware, and what would keep a copy from booting
//	prepare  adds the files with which a copy boots and keeps its device names
//	marks    the bitmaps that the agent shares with the kernel
//	tracker  the eBPF programs that mark writes
//	pass     copies the marked chunks, and decides when the copy is consistent
//	freeze   freezes the file systems of a busy server, and for a cutover
//
// This package chooses the disks, tests the tracking, stores the settings, and installs and removes
// the systemd unit. Everything that it puts on the server is listed in files.go.
//
// Check, Install and Run load BPF programs, and Run may freeze file systems and power the server
// off. Tests call them only inside a guest.
package server
