// Package client is a small NBD client. It supports fixed newstyle negotiation, simple and
// structured replies, base:allocation, QEMU's dirty bitmaps, TLS, and any number of requests in
// flight. It passes the server's results on unchanged and leaves retries and reconnection to the
// caller. Imports, standby disks and the protection of VMs use it for their I/O, and tests use it
// to drive the NBD server.
//
// The protocol is specified in https://github.com/NetworkBlockDevice/nbd/blob/master/doc/proto.md.
package client
