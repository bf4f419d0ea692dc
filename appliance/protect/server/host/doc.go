// Package host inspects a running Linux server through /sys, /proc and /etc: its disks and mounts,
// its hardware, and whatever would keep a copy of it from booting as a virtual machine. It changes
// nothing.
package host
