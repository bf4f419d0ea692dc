// Package pair supervises one member of a pair of gateways. Every weir gateway runs a Supervisor,
// which does nothing until the gateway is made a member.
//
// The Supervisor connects four packages:
//
//	vote              decides which member may acknowledge writes; the Supervisor feeds it events, and carries out its steps
//	link              the authenticated connections to the partner
//	intercept/mirror  copies the primary's file operations to the secondary
//	address           moves the service address
//
// The process takes Turns. In a primary's turn it runs the gateway on the turn's file system. In a
// secondary's turn it runs only an admin port, and only the mirror writes to the data directory. A
// takeover is an ordinary start of the gateway on that directory.
//
// A complete copy is given up only for one that has proved usable. A start that fails hands the
// role back, both members check regularly that they could start, and a resync first fetches or sets
// aside the data that the primary has lost.
//
// A primary that may have been replaced does not shut down in order: it ends the process, so that
// hosts see a broken connection and never an error. The service manager starts it again, and it
// becomes the secondary. A primary that is short of disk space does the same, if its partner is not.
//
// One mutex serializes the events of the rules, and is held while a step is saved. Heartbeats, the
// lease and status reports do not take it, so a slow disk does not break the link.
//
// docs/dev/formats/pair.md specifies the state file and the messages.
package pair
