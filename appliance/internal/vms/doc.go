// Package vms runs the protectors of the VMs on the gateway's host, and starts them again after a restart.
//
// Each VM has a directory below vms/ in the data directory, which is specified in docs/format-vm.md. The directory exists
// from the request to protect the VM until everything that protection has put on the VM is removed. It therefore
// outlives the machine's group, if that is deleted first.
//
// A request for all VMs is stored as a rule. The service lists libvirt's VMs periodically, protects the new ones under that rule, and
// reports those that remain unprotected.
package vms
