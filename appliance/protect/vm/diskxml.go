package vm

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// domainXML is the part of a domain's XML that locates its disks. Package libvirtxml would drop the elements that it does not know,
// and any of those may change what the guest sees of an image.
type domainXML struct {
	NVRAM element   `xml:"os>nvram"`
	Disks []element `xml:"devices>disk"`
}

// element is an XML element with all its content. The zero value stands for a missing one.
type element struct {
	XMLName  xml.Name
	Attrs    []xml.Attr `xml:",any,attr"`
	Children []element  `xml:",any"`
	Text     string     `xml:",chardata"`
}

func (e element) exists() bool { return e.XMLName.Local != "" }

func (e element) attr(name string) string {
	if i := slices.IndexFunc(e.Attrs, func(a xml.Attr) bool { return a.Name.Local == name }); i >= 0 {
		return e.Attrs[i].Value
	}
	return ""
}

func (e element) child(name string) element {
	if i := slices.IndexFunc(e.Children, func(c element) bool { return c.XMLName.Local == name }); i >= 0 {
		return e.Children[i]
	}
	return element{}
}

// understood lists, for each element that describes storage, the attributes and children that Weir either follows or knows to have no
// effect on the content. See "Hard drives, floppy disks, CDROMs" in libvirt's formatdomain.rst.
var understood = map[string]struct{ attrs, children string }{
	"disk": {"type device model snapshot",
		"driver source backingStore target alias address boot acpi serial wwn vendor product geometry blockio iotune throttlefilters readonly"},
	"driver": {"name type cache io error_policy rerror_policy discard discard_no_unref detect_zeroes copy_on_read ioeventfd event_idx iothread " +
		"queues queue_size iommu ats packed page_per_vq", "metadata_cache iothreads statistics"},
	"source":       {"file dev pool volume mode index startupPolicy", "seclabel"},
	"backingStore": {"type index", "format source backingStore"},
	"format":       {"type", "metadata_cache"},
	"nvram":        {"type format template templateFormat", "source"},
}

// opaque returns why only QEMU can read the storage that e describes, or "".
func (e element) opaque() string {
	known, describesStorage := understood[e.XMLName.Local]
	if !describesStorage {
		return ""
	}
	for _, a := range e.Attrs {
		if !slices.Contains(strings.Fields(known.attrs), a.Name.Local) {
			return fmt.Sprintf("its definition has <%s %s=%q>", e.XMLName.Local, a.Name.Local, a.Value)
		}
	}
	for _, c := range e.Children {
		if !slices.Contains(strings.Fields(known.children), c.XMLName.Local) {
			return fmt.Sprintf("its definition has <%s>", c.XMLName.Local)
		}
		if why := c.opaque(); why != "" {
			return why
		}
	}
	return ""
}

// path returns the file or block device of e's source, or "".
func (e element) path() string {
	return cmp.Or(e.child("source").attr("file"), e.child("source").attr("dev"))
}

// diskOf returns what the element <disk> says about a disk.
func diskOf(x element) disk {
	blockSize, _ := strconv.Atoi(x.child("blockio").attr("logical_block_size")) // libvirt has validated it
	d := disk{
		SourceDisk: api.SourceDisk{Name: x.child("target").attr("dev"), BlockSize: cmp.Or(blockSize, 512)},
		Image:      x.path(), Format: cmp.Or(x.child("driver").attr("type"), "raw"), Opaque: x.opaque(),
	}
	for b := x.child("backingStore"); b.exists(); b = b.child("backingStore") {
		d.Backing = append(d.Backing, layer{b.path(), b.child("format").attr("type")})
	}
	return d
}

// unprotectable returns why the element <disk> cannot be copied at all, or "".
func unprotectable(x element) string {
	switch {
	case x.attr("device") == "lun":
		return passedThrough
	case x.attr("type") == "vhostuser" || x.attr("type") == "vhostvdpa":
		return "its I/O bypasses QEMU"
	case x.child("shareable").exists():
		return "other VMs may write to it"
	case x.child("transient").exists():
		return "it is transient"
	}
	return ""
}
