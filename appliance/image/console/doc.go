// Package console implements the text menu on an appliance's screen and serial port. It shows the
// addresses and state, and offers initial setup, network settings, updates and rollback. It asks
// for no password, because access to the console already gives full control and the hypervisor
// authenticates that access.
package console
