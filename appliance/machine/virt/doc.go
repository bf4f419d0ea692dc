// Package virt connects to the libvirt daemon of this host, and reads and edits its XML documents.
//
// The calls of go-libvirt have no deadline, so a daemon that hangs would block its caller for ever.
// [Conn.Do] binds them to a context. Only Unix sockets are supported, because Weir shares files and
// sockets with the daemon's guests.
package virt
