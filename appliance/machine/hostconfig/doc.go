// Package hostconfig generates the configuration that a host needs to use Weir's disks: libvirt
// domain XML, a QEMU command line or Proxmox VE's commands for a destination machine (Machine), and
// the steps that attach a volume on Linux, QEMU, libvirt, Windows and ESXi (AttachVolume and
// AttachPoint). Package recipe joins those steps for the volumes of one host.
//
// The package only builds text. It does not call a daemon, run a program or print.
package hostconfig
