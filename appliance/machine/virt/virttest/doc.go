// Package virttest starts a private libvirt daemon with the QEMU driver for a test.
//
// The daemon always runs in session mode, with its configuration, state and socket in a temporary
// directory, so it never touches the host's own libvirt. For root it runs in a user namespace,
// where it appears to be an ordinary user but can open the test's files. It cannot create networks:
// guests use <interface type='user'>, no interface, or Bridges.
package virttest
