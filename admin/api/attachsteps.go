package api

// UnsentPoint takes the place of a point in the export name VOLUME@_unsent. That read-only export
// has the content of an outdated volume, including the writes that its gateway has not sent. No
// snapshot or clone can have this name.
const UnsentPoint = "_unsent"

// AttachSteps describe how hosts attach a volume.
type AttachSteps struct {
	Volume string         `json:"volume"`
	NBD    string         `json:"nbd,omitempty" doc:"NBD URI"`
	ISCSI  string         `json:"iscsi,omitempty" doc:"iSCSI URI"`
	Steps  []AttachRecipe `json:"steps"`
}

// AttachRecipe has the steps for one kind of host.
type AttachRecipe struct {
	ID    string   `json:"id" enum:"linux-iscsi,linux-nbd,windows,esxi,multipath,qemu,libvirt,libvirt-iscsi,libvirt-secret,none"`
	On    string   `json:"on" doc:"the kind of host, and what the lines require"`
	Lines []string `json:"lines" doc:"commands or configuration that attach the volume"`

	SaveSecret string   `json:"save_secret,omitempty" doc:"a command that writes the file from which the lines read a generated CHAP secret; replace the first word SECRET"`
	Format     []string `json:"format,omitempty" doc:"commands that create a file system on this disk; absent if the volume may have data"`
	Mount      []string `json:"mount,omitempty" doc:"commands that mount that file system"`
	Detach     []string `json:"detach,omitempty" doc:"commands that detach the volume again"`
}

// AttachRequest asks for the AttachSteps of a volume.
type AttachRequest struct {
	Volume  string `path:"volume"`
	Address string `query:"address" doc:"the name or IP address, without a port, at which hosts reach the gateway; absent: the gateway chooses one"`
}
