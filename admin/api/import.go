package api

// VolumeImport says where the content of a new volume comes from.
type VolumeImport struct {
	Source    string `json:"source" query:"source" required:"true" doc:"an NBD URI, or the absolute path of an image or block device of the gateway"`
	Format    string `json:"format,omitempty" query:"format" doc:"QEMU's name for the image format: qcow2, vmdk, vdi, vhdx, vpc and others; raw copies the file unchanged; detected when absent"`
	Others    bool   `json:"others,omitempty" query:"others" doc:"read the files too that the image names, such as a backing file; otherwise such an image is refused"`
	Trim      bool   `json:"trim,omitempty" query:"trim" doc:"zero the free space of ext4, XFS and NTFS in the copy, so that it is not replicated"`
	BlockSize int    `json:"block_size,omitempty" query:"block_size" doc:"512 or 4096; that of the source when absent"`
	Group     string `json:"group,omitempty" query:"group" doc:"a group that exists; main when absent"`

	NewGroup bool   `json:"new_group,omitempty" query:"new_group" doc:"create the group too; without group, it gets the volume's name"`
	CHAP     bool   `json:"chap,omitempty" query:"chap" doc:"require a CHAP user with the volume's name; its secret is not returned, so set a new one in the access rules; implied without hosts if iSCSI listens on the network"`
	Hosts    string `json:"hosts,omitempty" query:"hosts" doc:"the addresses and networks that may attach it, each as ADDRESS or ADDRESS,ro, separated by white space; or all"`

	Standby string `json:"standby,omitempty" query:"standby" doc:"the id of the candidate for its standby disk; absent: it gets none"`
	Erase   bool   `json:"erase,omitempty" query:"erase" doc:"confirms that the data on that disk is overwritten"`
}

// GatewayDisk is a whole disk that is attached to a gateway.
type GatewayDisk struct {
	Path    string `json:"path" doc:"its name in /dev/disk/by-id, or else its device"`
	Size    int64  `json:"size"`
	Refusal string `json:"refusal,omitempty" doc:"why it is not offered for an adoption or an import"`
}

// GatewayDiskList lists the disks of a gateway.
type GatewayDiskList struct {
	Items []GatewayDisk `json:"items"`
}

// Trim is what an import did to the free space of one file system.
type Trim struct {
	Kind  string `json:"kind" enum:"ext4,xfs,ntfs"`
	Place string `json:"place,omitempty" doc:"such as partition 2; absent for the whole volume"`
	Bytes int64  `json:"bytes" doc:"free space that is zeroes now"`
	Doubt string `json:"doubt,omitempty" doc:"why the file system was left as it is"`
}

// Untrimmed is a part of an imported disk that has no file system that can be trimmed.
type Untrimmed struct {
	Kind   string `json:"kind" doc:"such as fat or luks"`
	Place  string `json:"place,omitempty" doc:"such as partition 2; absent for the whole volume"`
	Reason string `json:"reason" doc:"why it was copied whole"`
}
