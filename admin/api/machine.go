package api

// Firmware is the kind of firmware that boots a machine.
type Firmware string

// The kinds of firmware.
const (
	FirmwareBIOS       Firmware = "bios"
	FirmwareUEFI       Firmware = "uefi"
	FirmwareUEFISecure Firmware = "uefi-secure" // UEFI with Secure Boot
)

// Chipset is the main board of a virtual machine.
type Chipset string

// The chipsets.
const (
	ChipsetI440FX Chipset = "i440fx"
	ChipsetQ35    Chipset = "q35"
)

// GuestOS is the family of a machine's operating system.
type GuestOS string

// The families of operating systems.
const (
	GuestLinux   GuestOS = "linux"
	GuestWindows GuestOS = "windows"
)

// DiskBus is the kind of controller to which a machine's disk is attached.
type DiskBus string

// The disk buses.
const (
	BusVirtio DiskBus = "virtio"
	BusSCSI   DiskBus = "scsi" // virtio-scsi
	BusSATA   DiskBus = "sata"
	BusIDE    DiskBus = "ide"
)

// NICModel is the kind of a machine's network interface.
type NICModel string

// The models of network interfaces.
const (
	NICVirtio  NICModel = "virtio"
	NICE1000E  NICModel = "e1000e"
	NICE1000   NICModel = "e1000"
	NICVMXNet3 NICModel = "vmxnet3"
	NICRTL8139 NICModel = "rtl8139"
)

// Clock is the time that a machine's hardware clock shows.
type Clock string

// The kinds of clocks.
const (
	ClockUTC   Clock = "utc"
	ClockLocal Clock = "localtime"
)

// PCIBridge is the kind of device that provides a PCI bus. It decides whether Linux names an
// interface after its bus or its slot.
type PCIBridge string

// The kinds of PCI bridges, with libvirt's names.
const (
	BridgeRootPort  PCIBridge = "pcie-root-port"
	BridgePCI       PCIBridge = "pci-bridge"
	BridgePCIeToPCI PCIBridge = "pcie-to-pci-bridge"
)

// PCIPosition is the place of a device as the guest sees it, for example in the output of lspci.
type PCIPosition struct {
	Bus    int       `json:"bus" yaml:"bus"`
	Slot   int       `json:"slot" yaml:"slot"`
	Bridge PCIBridge `json:"bridge,omitempty" yaml:"bridge,omitempty" enum:"pcie-root-port,pci-bridge,pcie-to-pci-bridge" doc:"absent on bus 0"`
}

// MachineDefinition is the hardware of the machine whose disks are the volumes of a group. It comes
// from the source site, which the standby site does not trust. Therefore no field may name a file,
// a device, a network or a command of a hypervisor. Domain is the exception, and no drill or
// failover reads it.
type MachineDefinition struct {
	CPUs          int           `json:"cpus"`
	MemoryBytes   int64         `json:"memory_bytes"`
	Firmware      Firmware      `json:"firmware" enum:"bios,uefi,uefi-secure"`
	Chipset       Chipset       `json:"chipset,omitempty" enum:"i440fx,q35" doc:"absent: q35 with UEFI, and i440fx with BIOS or IDE disks"`
	OS            GuestOS       `json:"os,omitempty" enum:"linux,windows" doc:"windows gets a new generation ID"`
	UUID          string        `json:"uuid,omitempty" doc:"the system UUID that the guest sees"`
	Disks         []MachineDisk `json:"disks,omitempty" doc:"in the order in which the guest finds them"`
	NICs          []MachineNIC  `json:"nics,omitempty"`
	UEFIVariables string        `json:"uefi_variables,omitempty" doc:"the volume that holds the firmware's variable store; it is not a disk of the machine"`

	Sockets  int      `json:"sockets,omitempty" doc:"processor sockets; absent: 1"`
	Threads  int      `json:"threads,omitempty" doc:"for each core; absent: 1"`
	Clock    Clock    `json:"clock,omitempty" enum:"utc,localtime" doc:"absent: localtime for windows, and otherwise utc"`
	Warnings []string `json:"warnings,omitempty" doc:"what a copy lacks, and what may keep it from booting or from reaching its network"`

	UEFICode MachineUEFICode `json:"uefi_code,omitzero" doc:"absent: the hypervisor chooses the firmware"`
	TPM      MachineTPM      `json:"tpm,omitzero"`
	Domain   string          `json:"domain,omitempty" doc:"a protected VM's compressed libvirt domain, from which a restore defines it again; absent in replies"`

	Unbootable bool `json:"unbootable,omitempty" doc:"a copy is known not to boot, and the first warning says why"`
}

// MachineUEFICode is the firmware to which a machine's UEFI variables belong.
type MachineUEFICode struct {
	Volume   string `json:"volume" doc:"it is not a disk of the machine"`
	SMM      bool   `json:"smm,omitempty" doc:"only System Management Mode may write the variables"`
	Required bool   `json:"required,omitempty" doc:"the variables do not fit the usual 4 MiB build of OVMF"`
}

// MachineTPM is an emulated Trusted Platform Module.
type MachineTPM struct {
	Model   string `json:"model" enum:"tpm-tis,tpm-crb"`
	Version string `json:"version" enum:"1.2,2.0"`
	Volume  string `json:"volume,omitempty" doc:"holds its state, and is not a disk of the machine; absent: it has never been used"`
}

// MachineDisk attaches a volume to a machine.
type MachineDisk struct {
	Volume            string  `json:"volume"`
	Bus               DiskBus `json:"bus" enum:"virtio,scsi,sata,ide"`
	Boot              int     `json:"boot,omitempty" doc:"position in the boot order, from 1; if no disk has one, the first disk boots"`
	Serial            string  `json:"serial,omitempty" doc:"the serial number that the guest sees"`
	BlockSize         int     `json:"block_size,omitempty" doc:"logical sector size, 512 or 4096; absent: the volume's block size"`
	PhysicalBlockSize int     `json:"physical_block_size,omitempty" doc:"512 or 4096; absent: the logical sector size"`
	WWN               string  `json:"wwn,omitempty" doc:"16 hexadecimal digits in lower case; only on the buses scsi and ide"`
	ID                string  `json:"id,omitempty" doc:"12 hexadecimal digits that identify the disk of a protected VM, even if it is renamed or moved"`
	Encrypted         bool    `json:"encrypted,omitempty" doc:"libvirt encrypts the disk at the machine's home; the volume has the decrypted content"`

	Discard bool        `json:"discard,omitempty" doc:"the guest's discards free space in the disk's storage"`
	PCI     PCIPosition `json:"pci,omitzero" doc:"of a virtio disk, or of the controller of a scsi or sata disk; absent: the hypervisor chooses one"`
	Target  int         `json:"target,omitempty" doc:"the SCSI target on the controller at pci"`
	Unit    int         `json:"unit,omitempty" doc:"the LUN or the SATA port on the controller at pci"`
}

// MachineNIC is a network interface of a machine.
type MachineNIC struct {
	MAC     string   `json:"mac,omitempty" doc:"in lower case, with colons; absent: the hypervisor chooses one"`
	Model   NICModel `json:"model" enum:"virtio,e1000e,e1000,vmxnet3,rtl8139"`
	Network string   `json:"network,omitempty" doc:"the name of the network at the source; the standby site decides to what it is connected"`

	PortGroup string      `json:"port_group,omitempty" doc:"a mapping of NETWORK/PORT_GROUP takes precedence over one of the network"`
	LinkDown  bool        `json:"link_down,omitempty" doc:"the interface is unplugged"`
	PCI       PCIPosition `json:"pci,omitzero" doc:"absent: the hypervisor chooses one"`
	ACPIIndex int         `json:"acpi_index,omitempty" doc:"Linux names the interface eno and this number"`
}

// The sources of a Machine's definition.
const (
	MachineStored   = "stored"
	MachineDetected = "detected"
)

// Machine is the machine of a group at one recovery point.
type Machine struct {
	Group      string            `json:"group"`
	GroupID    string            `json:"group_id"`
	Point      Point             `json:"point,omitzero" doc:"absent: the present state at the gateway"`
	Source     string            `json:"source" enum:"stored,detected" doc:"detected: no usable definition is stored, so the firmware comes from the partitions and the rest are defaults"`
	Definition MachineDefinition `json:"definition" doc:"with exactly the volumes that the group has at the point, and with their sector sizes"`
	Pending    bool              `json:"pending,omitempty" doc:"at a gateway: the provider does not have this definition yet"`
	Notes      []string          `json:"notes,omitempty" doc:"what was detected, added or left out"`

	Incomplete []string `json:"incomplete,omitempty" doc:"the logical volumes, RAID arrays and file systems of which the point has only a part"`
}

// MachineRequest selects the machine of a group.
type MachineRequest struct {
	Group  string `path:"group"`
	Point  string `query:"point" doc:"name or end sequence; absent: the present state at a gateway, and the newest point at a node"`
	Digest string `query:"digest" doc:"the point's digest, which distinguishes points that have the same end"`
}
