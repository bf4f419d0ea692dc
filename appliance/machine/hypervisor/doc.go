// Package hypervisor starts, observes and removes the machines of a recovery run through libvirt.
//
// A run marks its domains with its ID in their metadata (see hostconfig.Machine.RunID). A [Domain]
// refuses to act on a domain that has the right name but not that mark, so a run never changes a
// machine that it did not create.
//
// Starting has two steps, so that a caller can record its progress between them. [Domain.Create]
// leaves the machine paused before its first instruction, and can be repeated safely.
// [Domain.Resume] lets it run, and never powers on a machine that has stopped.
package hypervisor
