// Package image tests the appliance as its owner meets it: in VMs with the OVA's hardware, without
// a seed, a serial port or a shell. The tests read the screen, type on the keyboard, and use the
// pages in Chromium (tests/browser/scenarios/owner.mjs).
//
// `make test-vm` builds the image and runs them, and `make test-image` runs the one that CI needs.
// They need root, because each has its own network with a DHCP server. Screenshots of the screens
// and pages are left in build/browser. With -pause, the VMs keep running after a failed step.
package image
