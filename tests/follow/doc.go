// Package follow tests how the protection of a VM passes between gateways, and follows the
// defaults, renames and retirement. It runs a provider node and two hosts, each with a real libvirt
// daemon and a gateway. The VM has no operating system. The test makes its writes, and so knows
// every state that its disk has had.
package follow
