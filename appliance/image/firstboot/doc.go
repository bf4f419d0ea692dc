// Package firstboot configures an appliance, from a NoCloud seed or through an Activation. It mounts the data disk, and writes the
// configuration of each role to where its service expects it.
//
// The appliance's root file system is reset at every boot. Persistent state is on the data disk, an ext4 file system
// labelled weir-data and mounted at /var/lib/weir. The settings from a seed are therefore saved there and applied again
// at every boot, even if the seed is gone. A seed is imported only once: the saved settings record its instance ID.
// New settings replace saved ones only after the roles have started with them.
//
//	seed       a file system labelled cidata or CIDATA with the files user-data and meta-data (cloud-init's
//	           NoCloud datasource). The keys hostname and weir are read from user-data, and instance-id and
//	           local-hostname from meta-data.
//	data disk  the disk with the label; otherwise, if the seed allows formatting, the only empty disk. An empty
//	           disk has no partitions, is not in use, and is all zeroes at both ends.
package firstboot
