// Package console is what a person sees and may do at the screen, or the serial port, of an appliance: its addresses, its state, the
// first set-up, the network, updates and the way back. Who has the console has the machine: it asks for no password, as the
// hypervisor does.
package console
