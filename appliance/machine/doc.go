// Package machine is Weir as a machine of its own: the bootable image, and the code that runs only in it. No daemon depends on it.
//
//	image      builds disk, ISO, OVA and update
//	firstboot  sets the machine up from a seed
//	welcome    sets it up from a page
//	console    its screen and serial port
//	slots      the versions on its boot partition: update, trial, the way back
package machine
