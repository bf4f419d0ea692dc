// Package scsi implements a direct-access SCSI logical unit (SPC-4, SBC-3) on top of a
// target.Device. It is independent of the transport.
//
// A Unit is one logical unit, shared by all initiators. A Nexus is one initiator's connection to it
// (the I_T_L nexus of SAM-5). The nexus holds that initiator's unit attentions and represents it in
// reservations.
//
// A command runs in two steps. Nexus.Begin parses the command descriptor block (CDB), performs all
// checks that need no data, and reports how much data the command transfers. Op.Run then executes
// the command with that data. The transport may run any number of commands concurrently.
//
// The package also maps the errors of package target to sense data (fault.go).
//
// # Adding a command
//
//  1. Define its operation code in opcode.go, and add a row to one of the lists in table.go. The row's access field
//     determines which reservations block the command. REPORT SUPPORTED OPERATION CODES is generated from the row.
//  2. In the file for its topic, write a parse function, which validates the CDB and sets the transfer length, and a
//     run function. Cite the standard.
//  3. If initiators discover the command through a VPD page, update inquiry.go.
//  4. Add a test next to those in unit_test.go, and add the command to the table in
//     docs/dev/iscsi.md.
package scsi
