// Package packaged tests the Debian package as users run it: under systemd, and for VMs with the
// system's libvirt daemon, polkit, and a QEMU that runs as its own user.
//
// Each host is a container with a fresh Debian 12, and can reach only the other hosts. Attaching a
// volume and AppArmor need a kernel of their own, so two tests boot the same Debian in an emulated
// guest. Another has two emulated hosts with Debian 13, AppArmor and KVM, and TestHostSituations
// boots and shuts down an emulated Debian 13 that has volumes mounted.
package packaged
