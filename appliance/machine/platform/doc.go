// Package platform reads and writes the parts of a libvirt domain that are files of its host, but
// not disks: the state of its emulated TPM, and the code of its UEFI firmware. A recovery point has
// each of them as a small volume, which docs/dev/formats/vm.md specifies.
package platform
