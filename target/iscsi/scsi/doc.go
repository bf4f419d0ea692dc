// Package scsi is a direct-access SCSI logical unit (SPC-4, SBC-3) over a target.Device, without any transport.
//
// A Unit is one logical unit, shared by all initiators. A Nexus is one initiator's way to it (the I_T_L nexus of
// SAM-5): it holds unit attentions and stands for its owner in reservations. A command runs in two steps: Nexus.Begin
// reads the CDB, checks everything that needs no data and tells how much data the command moves; Op.Run then executes
// it with that data. The transport calls Run from as many goroutines as it likes.
//
// The package owns the mapping from the errors of package target to sense data (fault.go).
//
// # Add a command
//
//  1. Name its operation code in opcode.go, and give it a row in one of the lists in table.go. The row's access says which
//     reservations keep it out; REPORT SUPPORTED OPERATION CODES follows from the row.
//  2. Write parse, which checks the CDB and says how much data moves, and run, in the file of its topic. Cite the standard.
//  3. If initiators learn of it from a VPD page, say so in inquiry.go.
//  4. Add a test beside those in unit_test.go, and the command to the table in docs/iscsi.md.
package scsi
