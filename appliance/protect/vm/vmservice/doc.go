// Package vmservice runs the protectors of the VMs on the gateway's host, and starts them again
// after a restart.
//
// Each VM has a directory below vms/ in the data directory, which is specified in
// docs/dev/formats/vm.md. The directory exists from the request to protect the VM until everything
// that protection has put on the VM is removed. It therefore outlives the machine's group, if that
// is deleted first.
//
// A request for all VMs is stored as a rule. The service lists libvirt's VMs periodically, protects
// the new ones under that rule, and reports those that remain unprotected.
//
// A machine keeps one group for life, and the gateways hand that group to each other. They
// communicate only through their sightings in the machine's record at the cluster:
//
//  1. A gateway whose host runs a VM with the machine's UUID reports "running".
//  2. The holder of the group then looks at its own host. If the VM runs there too, it notes that the other one is a clone. Otherwise
//     it reports "left", once the cluster has all its rounds.
//  3. The first gateway adopts the machine: it restores the hashes of the newest point, and an ordinary round compares the disks.
//  4. The former holder deletes its copy.
//
// A group's name is unique only on its host, so another gateway may hold it under a qualified name
// (localname.go).
//
// The decisions are in sightings.go, and follow.go carries them out. After a failover, a guard
// keeps the source VM paused. The other hosts of the site may share its disks. Their site guards
// pause a VM with the same UUID after a failover, and while the machine's record has the mark of a
// gateway that overwrites the disks.
package vmservice
