package vm

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt"
)

// understood lists, for each element that describes storage, the attributes and children that Weir
// either follows or knows to have no effect on the content. See "Hard drives, floppy disks, CDROMs"
// in libvirt's formatdomain.rst. Any other one may change what the guest sees of an image.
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
func opaque(e *virt.Node) string {
	known, describesStorage := understood[e.Name]
	if !describesStorage {
		return ""
	}

	for _, a := range e.Attrs {
		if !slices.Contains(strings.Fields(known.attrs), a.Name) {
			return fmt.Sprintf("its definition has <%s %s=%q>", e.Name, a.Name, a.Value)
		}
	}

	for _, c := range e.Elements() {
		if !slices.Contains(strings.Fields(known.children), c.Name) {
			return fmt.Sprintf("its definition has <%s>", c.Name)
		}
		if why := opaque(c); why != "" {
			return why
		}
	}

	return ""
}

// sourcePath returns the file or block device of e's source, or "".
func sourcePath(e *virt.Node) string {
	return cmp.Or(e.Find("source").Attr("file"), e.Find("source").Attr("dev"))
}

// diskOf returns what the element <disk> says about a disk.
func diskOf(x *virt.Node) disk {
	blockSize, _ := strconv.Atoi(x.Find("blockio").Attr("logical_block_size")) // libvirt has validated it
	d := disk{
		SourceDisk: api.SourceDisk{Name: x.Find("target").Attr("dev"), BlockSize: cmp.Or(blockSize, 512)},
		Image:      sourcePath(x),
		Format:     cmp.Or(x.Find("driver").Attr("type"), "raw"),
		Opaque:     opaque(x),
		Element:    x,
		Encrypted:  Encryption(x) != nil,
	}

	for b := x.Find("backingStore"); b != nil; b = b.Find("backingStore") {
		d.Backing = append(d.Backing, layer{sourcePath(b), b.Find("format").Attr("type")})
	}

	return d
}

// unprotectable returns why the element <disk> cannot be copied at all, or "".
func unprotectable(x *virt.Node) string {
	switch {
	case x.Attr("device") == "lun":
		return passedThrough
	case x.Attr("type") == "vhostuser" || x.Attr("type") == "vhostvdpa":
		return "its I/O bypasses QEMU"
	case x.Find("shareable") != nil:
		return "other VMs may write to it"
	case x.Find("transient") != nil:
		return "it is transient"
	}
	return ""
}
