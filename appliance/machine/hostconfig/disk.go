package hostconfig

import (
	"net"

	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/target/nbd/client"
)

type diskXML struct {
	Type   string `xml:"type,attr"`
	Device string `xml:"device,attr"`
	Driver struct {
		Name    string `xml:"name,attr"`
		Type    string `xml:"type,attr"`
		Cache   string `xml:"cache,attr,omitempty"`
		Discard string `xml:"discard,attr,omitempty"`
	} `xml:"driver"`
	Source sourceXML `xml:"source"`
	Target struct {
		Dev string `xml:"dev,attr"`
		Bus string `xml:"bus,attr"`
	} `xml:"target"`
	Blocks   *blocksXML `xml:"blockio"`
	Serial   string     `xml:"serial,omitempty"`
	Boot     *bootXML   `xml:"boot"`
	ReadOnly *struct{}  `xml:"readonly"`
}

type blocksXML struct {
	Logical  int `xml:"logical_block_size,attr"`
	Physical int `xml:"physical_block_size,attr"`
}

type bootXML struct {
	Order int `xml:"order,attr"`
}

type sourceXML struct {
	File      string        `xml:"file,attr,omitempty"`
	Dev       string        `xml:"dev,attr,omitempty"`
	Protocol  string        `xml:"protocol,attr,omitempty"`
	Name      string        `xml:"name,attr,omitempty"`
	TLS       string        `xml:"tls,attr,omitempty"`
	Host      *hostXML      `xml:"host"`
	Reconnect *reconnectXML `xml:"reconnect"`
}

type reconnectXML struct {
	Delay int `xml:"delay,attr"`
}

type hostXML struct {
	Name      string `xml:"name,attr,omitempty"`
	Port      string `xml:"port,attr,omitempty"`
	Transport string `xml:"transport,attr,omitempty"`
	Socket    string `xml:"socket,attr,omitempty"`
}

// newDiskXML returns the element that attaches d, which is stored at location, under the given device name.
func newDiskXML(d machinedef.Disk, location Disk, device string) diskXML {
	x := diskXML{Device: "disk", Serial: d.Serial}
	x.Type, x.Source = newSourceXML(location)
	x.Driver.Name, x.Driver.Type, x.Driver.Cache = "qemu", "raw", "none"
	x.Target.Dev, x.Target.Bus = device, string(d.Bus)
	if logical, physical := sectorSizes(d); physical > 512 {
		x.Blocks = &blocksXML{logical, physical}
	}
	return x
}

// newSourceXML returns libvirt's type of storage and the source element for d.
func newSourceXML(d Disk) (storage string, source sourceXML) {
	if d.Kind == Block {
		return "block", sourceXML{Dev: d.Place}
	}
	if d.Kind != NBD {
		return "file", sourceXML{File: d.Place}
	}
	server, _ := client.ParseURI(d.Place) // Machine.check has parsed it
	source = sourceXML{Protocol: "nbd", Name: server.Export, Host: &hostXML{Transport: "unix", Socket: server.Address}}
	if server.Network == "tcp" {
		host, port, _ := net.SplitHostPort(server.Address)
		source.Host = &hostXML{Name: host, Port: port}
	}
	if server.TLS {
		source.TLS = "yes"
	}
	return "network", source
}

// isNBDURI uses the parser of the setting disk_places, so that the hypervisor reaches the server that the node has allowed.
func isNBDURI(s string) bool {
	_, err := client.ParseURI(s)
	return err == nil
}

// driveLetters returns the suffix of the device name with the given index: a to z, then aa, ab and so on.
func driveLetters(index int) string {
	letter := string(rune('a' + index%26))
	if index < 26 {
		return letter
	}
	return driveLetters(index/26-1) + letter
}
