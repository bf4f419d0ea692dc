package hostconfig

import (
	"cmp"
	"net"
	"strconv"

	"libvirt.org/go/libvirtxml"

	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/target/nbd/client"
)

// newDiskXML returns the element that attaches d, which is stored at location, under the given
// device name.
func newDiskXML(d machinedef.Disk, location Disk, device string) libvirtxml.DomainDisk {
	x := libvirtxml.DomainDisk{
		Device: "disk",
		Driver: &libvirtxml.DomainDiskDriver{Name: "qemu", Type: "raw", Cache: "none"},
		Source: newSourceXML(location),
		Target: &libvirtxml.DomainDiskTarget{Dev: device, Bus: string(d.Bus)},
		Serial: d.Serial,
		WWN:    d.WWN,
	}

	if location.NeedsPageCache() {
		x.Driver.Cache = "writeback"
	}
	if d.Discard {
		x.Driver.Discard = "unmap"
	}
	if logical, physical := sectorSizes(d); physical > 512 {
		x.BlockIO = &libvirtxml.DomainDiskBlockIO{LogicalBlockSize: uint(logical), PhysicalBlockSize: uint(physical)}
	}
	return x
}

func newSourceXML(d Disk) *libvirtxml.DomainDiskSource {
	if d.Kind == Block {
		return &libvirtxml.DomainDiskSource{Block: &libvirtxml.DomainDiskSourceBlock{Dev: d.Place}}
	}
	if d.Kind != NBD {
		return &libvirtxml.DomainDiskSource{File: &libvirtxml.DomainDiskSourceFile{File: d.Place}}
	}

	server, _ := client.ParseURI(d.Place) // Machine.check has parsed it
	host := libvirtxml.DomainDiskSourceHost{Transport: "unix", Socket: server.Address}
	if server.Network == "tcp" {
		name, port, _ := net.SplitHostPort(server.Address)
		host = libvirtxml.DomainDiskSourceHost{Name: name, Port: port}
	}

	network := &libvirtxml.DomainDiskSourceNetwork{
		Protocol: "nbd",
		Name:     server.Export,
		Hosts:    []libvirtxml.DomainDiskSourceHost{host},
	}

	if server.TLS {
		network.TLS = "yes"
	}
	return &libvirtxml.DomainDiskSource{Network: network}
}

// enableReconnect makes the requests of a network disk wait while its server restarts. Other disks
// are left unchanged.
func enableReconnect(source *libvirtxml.DomainDiskSource) {
	if source.Network != nil {
		source.Network.Reconnect = &libvirtxml.DomainDiskSourceNetworkReconnect{Delay: strconv.Itoa(reconnectSeconds)}
	}
}

// isNBDURI uses the parser of the setting disk_places, so that the hypervisor reaches the server
// that the node has allowed.
func isNBDURI(s string) bool {
	_, err := client.ParseURI(s)
	return err == nil
}

// DriveLetters returns the suffix of the device name with the given index: a to z, then aa, ab and
// so on.
func DriveLetters(index int) string {
	letter := string(rune('a' + index%26))
	if index < 26 {
		return letter
	}
	return DriveLetters(index/26-1) + letter
}

// addDiskIDs passes the IDs of the disks on to a domain, so that its own recovery points have them
// too.
func (m *Machine) addDiskIDs(domain *libvirtxml.Domain) error {
	var record diskid.Record
	for i, d := range m.Definition.Disks {
		if d.ID == "" {
			continue
		}
		text, err := domain.Devices.Disks[i].Marshal()
		x, unreadable := virt.ParseXML(text)
		if err := cmp.Or(err, unreadable); err != nil {
			return err
		}
		disk := diskid.Describe(x)
		disk.ID, disk.Decrypted = d.ID, d.Encrypted
		record = append(record, disk)
	}

	if record != nil {
		domain.Metadata = cmp.Or(domain.Metadata, &libvirtxml.DomainMetadata{})
		domain.Metadata.XML += record.Metadata().String()
	}

	return nil
}
