package api

// Volume is a block device that a gateway serves to hosts.
type Volume struct {
	Name      string       `json:"name"`
	ID        string       `json:"id"`
	Group     string       `json:"group" doc:"name of the consistency group"`
	GroupID   string       `json:"group_id,omitempty" doc:"UUID of the group; at a provider groups may share a name"`
	Size      int64        `json:"size"`
	BlockSize int          `json:"block_size" enum:"512,4096"`
	Writes    string       `json:"writes,omitempty" enum:"stable,cached" doc:"when a plain write is acknowledged: once it is on the gateway's stable storage, or in its memory"`
	Host      HostCounters `json:"host"`
	Latency   []Latency    `json:"latency,omitempty" doc:"how long requests of hosts took; absent where no host is served"`
	Tags      []TagCount   `json:"tags" doc:"writes by in-path tag"`
	Chunks    []ChunkCount `json:"chunks" doc:"packaged changes by class and encoding"`
	Scrambled uint64       `json:"scrambled_bytes" doc:"content that could be compressed and was overwritten by content that cannot, as estimated, since the start"`
	State     string       `json:"state_hash,omitempty" doc:"state hash at the committed point"`
	Attach    Attach       `json:"attach"`
	Image     string       `json:"image,omitempty" doc:"path of the image or device that was adopted and is the volume's base"`
	FirstSync *FirstSync   `json:"first_sync,omitempty" doc:"how far the first sending of an adopted image is; absent when the provider has all of it"`
	MovingTo  string       `json:"moving_to,omitempty" doc:"the group that it is being copied to"`
	Trims     []Trim       `json:"trims,omitempty" doc:"only in the result of an import with trim: one for each file system found"`
	Untrimmed []Untrimmed  `json:"untrimmed,omitempty" doc:"only in the result of an import with trim: other content that was copied whole"`

	Disconnected []AttachedHost `json:"disconnected_hosts,omitempty" doc:"hosts that never logged out, and may reconnect with cached data"`

	Configured bool `json:"configured,omitempty" doc:"the gateway's configuration names the volume or a standby disk of it"`

	CHAPSecret string `json:"chap_secret,omitempty" doc:"only in the result of a creation that has generated a secret; it cannot be read again"`

	Warning string   `json:"warning,omitempty" doc:"only in the result of an import or adoption: what could not be checked about the source"`
	Notes   []string `json:"notes,omitempty" doc:"only in the result of a creation or import: how to admit hosts, what became of the machine definition of an OVA, and the free space that an adoption needs"`
}

// HostCounters counts the hosts' I/O to a volume since the process started.
type HostCounters struct {
	ReadOps      uint64 `json:"read_ops"`
	ReadBytes    uint64 `json:"read_bytes"`
	WriteOps     uint64 `json:"write_ops"`
	WrittenBytes uint64 `json:"written_bytes"`
	ZeroOps      uint64 `json:"zero_ops" doc:"write zeroes and trim"`
	ZeroedBytes  uint64 `json:"zeroed_bytes"`
	FlushOps     uint64 `json:"flush_ops"`
}

// TagCount counts the writes of one in-path tag.
type TagCount struct {
	Tag   string `json:"tag"`
	Class string `json:"class"`
	Ops   uint64 `json:"ops"`
	Bytes uint64 `json:"bytes"`
}

// ChunkCount counts packaged changes of one class in one encoding.
type ChunkCount struct {
	Class     string `json:"class" enum:"ZeroBlock,MetadataOnly,SmallData,MediumData,LargeData"`
	Encoding  string `json:"encoding"`
	Chunks    uint64 `json:"chunks"`
	Bytes     uint64 `json:"bytes" doc:"bytes of volume content that the chunks stand for"`
	WireBytes uint64 `json:"wire_bytes" doc:"bytes that the chunks take in packs, as far as they can be distinguished"`
}

// Attach says how a host reaches a volume.
type Attach struct {
	NBD   string `json:"nbd,omitempty" doc:"NBD URI"`
	ISCSI string `json:"iscsi,omitempty" doc:"iSCSI URI: iscsi://PORTAL/IQN/LUN"`
}

// VolumeCreate is the request to create a volume.
type VolumeCreate struct {
	Name      string `json:"name" doc:"1 to 64 characters of a-z, 0-9, dot, dash, underscore; begins with a letter or digit"`
	Size      int64  `json:"size" doc:"bytes, a multiple of block_size; 0 with adopt: that of the image"`
	BlockSize int    `json:"block_size,omitempty" doc:"512 or 4096; when absent 512, and with adopt that of the image"`
	Adopt     string `json:"adopt,omitempty" doc:"absolute path, on the gateway, of a raw image or block device that becomes the volume; size may be left out then"`
	Group     string `json:"group,omitempty" doc:"a group that exists; main when absent"`

	NewGroup bool          `json:"new_group,omitempty" doc:"create the group too; without group, it gets the volume's name"`
	Access   *VolumeAccess `json:"access,omitempty" doc:"who may attach it; absent or empty: as with chap if iSCSI listens on the network, and otherwise only privileged clients on the gateway"`
	Standby  *DiskChoice   `json:"standby,omitempty" doc:"its standby disk; needs the role admin"`
}

// VolumeAccess has the first access rules of a volume. A host must match all of them.
type VolumeAccess struct {
	CHAP  bool          `json:"chap,omitempty" doc:"require a CHAP user with the volume's name and a generated secret; this closes NBD to other computers and users"`
	Hosts []AccessEntry `json:"hosts,omitempty" doc:"addresses and networks, or all"`
}

// VolumeResize is the request to grow a volume.
type VolumeResize struct {
	Size int64 `json:"size" doc:"bytes; at least the present size"`
}
