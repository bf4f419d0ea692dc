// Package setup prepares a computer on which the Debian package is installed. A source host runs a
// gateway. A standby host runs a provider node, and a gateway that protects the machines and serves
// the volumes after a failover.
//
// If libvirt is installed, the host is prepared for VMs, and its gateway gets ports for attached
// volumes only when the first such volume is created. Without libvirt, it is prepared only for
// attached volumes.
//
// With the token of a pair, a source host becomes the secondary of another one, and takes its
// settings and hooks.
//
// A host can have both roles, so that two sites protect each other. It then runs two gateways,
// because each direction is a cluster of its own: a single cluster would lose its majority together
// with a site.
//
// [Source] and [Standby] only inspect the computer, and return the changes that are missing. They
// keep no record of their progress, so a repeated set-up resumes an interrupted one, repairs a
// damaged one, and otherwise does nothing. Settings that an administrator has made are kept.
//
// The services get the capability CAP_DAC_OVERRIDE, because libvirt creates images with mode 0600,
// which disables inherited ACLs, and changes their owner whenever a VM starts or stops. Their
// access to libvirt is already equivalent to root. Without libvirt, only the gateway gets it, which
// needs it to adopt disks and images.
package setup
