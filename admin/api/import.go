package api

// VolumeImport says where the content of a new volume comes from.
type VolumeImport struct {
	Source    string `json:"source" query:"source" required:"true" doc:"an NBD URI, or the absolute path of an image or block device of the gateway"`
	Format    string `json:"format,omitempty" query:"format" doc:"of an image, as QEMU calls it: qcow2, vmdk, vdi, vhdx, vpc and others; raw takes the file as it is; found out when absent"`
	Others    bool   `json:"others,omitempty" query:"others" doc:"read the files too that the image names, such as a backing file; otherwise such an image is refused"`
	BlockSize int    `json:"block_size,omitempty" query:"block_size" doc:"512 or 4096; that of the source when absent"`
	Group     string `json:"group,omitempty" query:"group" doc:"a group that exists; main when absent"`
}
