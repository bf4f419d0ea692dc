// Package noshell adapts advice to the appliance image, whose owner has a browser but no shell.
//
// Advice is written once, with commands. On an appliance, pages, alerts and the errors of forms
// pass it through this package, which treats each command in one of three ways:
//
//   - A command that the console replaces, or that works only on the daemon's own computer, is followed by a sentence that
//     describes the appliance's way.
//   - A command for a host or a hypervisor stays as it is.
//   - Any other command only calls the API. A note says that it must be run from another computer.
//
// A test of the command line checks that every command of the third kind that a daemon mentions can
// reach a remote daemon.
package noshell
