// Package firstboot configures an appliance, from boot settings or through an Activation. It mounts
// the data disk, and writes the configuration of each role to where its service expects it.
//
// The appliance's root file system is reset at every boot. Persistent state is on the data disk, an
// ext4 file system labelled weir-data and mounted at /var/lib/weir. Boot settings are therefore
// saved there and applied again at every boot, even if their medium is gone. They are imported only
// once, because the saved settings record their instance ID. New settings replace saved ones only
// after the roles have started with them.
//
//	boot settings  the files user-data and meta-data on a file system labelled cidata or CIDATA (cloud-init's
//	               NoCloud datasource). The keys hostname and weir are read from user-data, and instance-id and
//	               local-hostname from meta-data.
//	data disk      the disk with the label; otherwise, if the boot settings allow formatting, the only empty disk.
//	               An empty disk has no partitions, is not in use, and is all zeroes at both ends.
package firstboot
