package api

// VMProtect is the request to protect QEMU virtual machines on the gateway's host. For a VM that is
// already protected, it changes only the settings that it names.
type VMProtect struct {
	Name    string `json:"name,omitempty" doc:"the VM's name in libvirt; with qmp, any name"`
	All     bool   `json:"all,omitempty" doc:"instead of name: every VM that libvirt knows now or later, unless it is or was protected"`
	UUIDs   string `json:"uuids,omitempty" doc:"instead of name: the VMs with these UUIDs, without dashes and separated by commas; with all, no new VM may be left out"`
	Once    bool   `json:"once,omitempty" doc:"with all: do not protect later VMs, even if an earlier request asked for that"`
	Machine string `json:"machine,omitempty" doc:"the name of the protected machine and its group; derived from name when absent"`

	Libvirt    string `json:"libvirt,omitempty" doc:"URI of a libvirt daemon on the gateway's host; qemu:///system unless qmp is given"`
	QMP        string `json:"qmp,omitempty" doc:"absolute path of a QMP socket that no other program uses, for a VM without libvirt"`
	GuestAgent string `json:"guest_agent,omitempty" doc:"with qmp and freeze: absolute path of the guest agent's socket"`

	Every        float64 `json:"every_seconds,omitempty" doc:"interval between rounds; absent: unchanged, at first 30"`
	CompareEvery float64 `json:"compare_every_seconds,omitempty" doc:"period within which every block is compared with the VM; absent: unchanged, at first 7 days"`
	Reuse        bool    `json:"reuse,omitempty" doc:"continue an earlier copy of the machine that is in a group of this name"`
	Adopt        bool    `json:"adopt,omitempty" doc:"continue the machine that the cluster has for this VM; absent settings stay as they were"`
	Freeze       bool    `json:"freeze,omitempty" doc:"have the guest agent freeze the file systems at the start of each round; false ends that; absent: unchanged"`
	NoFreeze     bool    `json:"no_freeze,omitempty" doc:"end the freezing that an earlier request has asked for"`
	Scratch      string  `json:"scratch,omitempty" doc:"absolute path of a directory to which QEMU and the gateway can write; absent: unchanged, at first /var/tmp"`
	ScratchLimit int64   `json:"scratch_limit_bytes,omitempty" doc:"the most scratch space for each VM; 0 or -1: as long as the directory has free space; absent: unchanged, at first -1"`
	Exclude      string  `json:"exclude,omitempty" doc:"with name: the disks that are not copied, such as vdb, separated by commas; empty or none: all are copied; absent: unchanged"`
	LocalCopy    string  `json:"local_copy,omitempty" enum:"auto,full,none" doc:"whether the gateway keeps a copy of the disks; absent: unchanged, at first auto"`
	PlainCopy    bool    `json:"plain_copy,omitempty" doc:"accept that disks which libvirt or QEMU encrypts are stored decrypted; absent: unchanged, at first they are refused"`

	Standby *ProtectionStandby `json:"standby,omitempty" doc:"add standby disks for each VM that this request protects, now or later"`
}

// The values of VMProtect that remove an earlier setting.
const (
	ExcludeNone    = "none"
	NoScratchLimit = -1
)

// VMProtectResult is the reply to a VMProtect.
type VMProtectResult struct {
	Items   []Protection `json:"items"`
	Skipped []SkippedVM  `json:"skipped,omitempty" doc:"only with all"`
}

// SkippedVM is a VM whose protection a request for all VMs has not started.
type SkippedVM struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
	Failed bool   `json:"failed,omitempty" doc:"it is not protected, although nobody has stopped its protection"`
}

// UnprotectedVM is a VM of the gateway's host that is not copied.
type UnprotectedVM struct {
	Name    string `json:"name,omitempty" doc:"the VM's name in libvirt; absent if the gateway cannot find out which VMs are affected"`
	Libvirt string `json:"libvirt,omitempty" doc:"URI of its libvirt daemon"`
	Reason  string `json:"reason"`
	Failed  bool   `json:"failed,omitempty" doc:"its protection was requested, and nobody has stopped it"`
}

// Text returns a line for the operator.
func (u UnprotectedVM) Text() string {
	if u.Name == "" {
		return "New VMs are not noticed: " + u.Reason
	}
	return "VM " + u.Name + " is not protected: " + u.Reason
}

// HostVMs lists the VMs of a libvirt daemon on a gateway's host, with the settings that earlier
// requests have given for it.
type HostVMs struct {
	Libvirt      string
	Scratch      string
	ScratchLimit int64
	All          bool // new VMs are protected automatically
	Items        []HostVM
}

// HostVM is a VM in HostVMs.
type HostVM struct {
	Name, UUID string
	Protected  bool
	Selectable bool   // VMProtect.UUIDs accepts it
	Note       string // why it is not protected; empty for a new VM
}
