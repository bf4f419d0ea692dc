// Package planrun executes a run of a recovery plan: a drill, a move or a failover.
//
// The run (api.Run) holds all of its own state. [Engine.Execute] records each phase before it does
// the work of that phase, and all of that work can be repeated, so a run that was interrupted at
// any moment resumes from its latest record:
//
//	preparing  the site provides the definition and the disks; for a drill it creates a clone
//	starting   the domain is defined, and its QEMU process is started with the machine paused
//	checking   the machine is resumed, and its checks are repeated until they pass or the time is up
//	done       the machine has its result
//	removed    a drill has removed the domain and the clone
//
// A machine executes its first instruction only after "checking" is recorded, and in that phase
// nothing powers it on. A crash therefore never makes a machine boot twice. A machine that has not
// booted when a run resumes goes back to "starting" if it needs a new connection to its disks. Once
// they have booted, the machines of a move or a failover are never stopped or removed.
//
// The steps run in order, and the machines of a step boot together. If a machine that is not
// optional fails, a drill or a move stops after that step, and a failover continues.
package planrun
