// Package machinedef defines the hardware of a protected machine, validates it, and reads it from
// the files of other programs: libvirt XML, OVF, VMX, Proxmox VE's configuration and Weir's own
// YAML.
//
// A Definition travels from a gateway to the standby site, where it configures a hypervisor. A
// gateway may be compromised, so every field is a number, a value from a fixed list, or a label
// that only the standby site's own configuration gives a meaning. Decode and package hostconfig
// validate a definition again, whatever its sender has checked.
package machinedef
