// Package maintenance is the privileged part of an appliance's System page.
//
// The daemons run without privileges, in sandboxes. They authenticate the caller, require the role
// admin and write the audit log. They then pass the call to this service, which runs as root and
// listens only on a Unix socket of their user. It answers a fixed list of the calls of package
// admin/calls. None of them takes a command or a path.
//
// One change runs at a time. A change that can end the calling daemon or its connection is checked,
// answered, and then made in the background. The service keeps only its outcome, in memory.
// Packages firstboot and slots make each change safe against a power cut.
package maintenance
