// Package firstboot sets an appliance up without hands: it reads a NoCloud seed, takes the data disk, and leaves the
// configuration of the roles where their services find it.
//
// The root file system of the appliance forgets everything at power-off. What lasts is on the data disk, an ext4 labelled
// weir-data below /var/lib/weir; so the settings of a seed are kept in SETTINGS there and applied again at each start,
// whether the seed is still there or not. A seed is taken once: it names its instance, and the settings on the data disk
// remember of which instance they are.
//
//	seed       a file system labelled cidata or CIDATA with the files user-data and meta-data (cloud-init, datasource
//	           NoCloud). Of user-data the keys hostname and weir are read, of meta-data instance-id and local-hostname.
//	data disk  the one that is labelled; else, if the seed agrees to it, the only disk that is empty: without partitions, not
//	           in use, and all zeroes at both ends.
package firstboot
