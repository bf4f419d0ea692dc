// Package failback decides the order in which VMs and attached volumes return from the standby
// site. A group of attached volumes counts as a machine that is Served: its hosts detach where a VM
// shuts down, and it becomes writable where a VM starts.
//
// A failback is one [Record] in Raft. It lists the finished tasks of each machine, and the table in
// tasks.go says which tasks are due next, and for whom: a provider node, the gateway that protects
// the machine at the standby site, or the gateway at home. Each of these runs an [Agent], which
// sends its results to a [Coordinator] and receives its orders in reply. The sites never call each
// other's admin API. Every task can be repeated, so a daemon resumes after a crash in the same way
// as it starts.
//
// # Invariants
//
//   - The switch and a cancellation are changes of the same record, so only one of them happens, and for all machines.
//     Machines are added or left out only before the first one is shut down.
//   - The switch needs every machine to be powered off at the standby site, and its images at home to equal its last point.
//   - No machine starts at home before the switch. Its domain at the standby site stays until it has started. After the switch, that
//     domain starts only in a retreat, once the home gateway has ended its [Permit] or an operator has declared that host lost.
//   - An order is only a request. A [Gateway] changes a VM only under a [Permit] in its own data directory, and saves the unsent writes
//     before it overwrites an image, whatever the orders say.
package failback
