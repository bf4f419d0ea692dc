package vmrestore

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// The element in a domain's metadata that lists its detached disks.
const (
	detachedNamespace = "https://github.com/weirstor/weir/restore"
	detachedList      = "weirrestore:detached"
	detachedImage     = "weirrestore:image"
)

// detach removes a disk that the point lacks. If it stayed, its newer LVM or RAID metadata could
// override that of the restored disks.
func (j *job) detach(ctx context.Context, v *drive) {
	s := v.storage
	j.domain.root.Find("devices").Remove(v.element)

	j.Disks = append(j.Disks, api.RestoredDisk{
		Name:   s.Name,
		Action: api.RestoreDetach,
		Image:  s.Place(),
		Format: s.Format,
	})

	if !j.Running {
		j.session.drop(s.Source)
		list := j.domain.root.Ensure("metadata").Ensure(detachedList)
		list.Set("xmlns:weirrestore", detachedNamespace)
		attrs := []virt.Attribute{{Name: "id", Value: v.ID}, {Name: "stamp", Value: stampOf(j.chainOf(ctx, s).Chain)}}
		list.Add(&virt.Node{Name: detachedImage, Attrs: attrs, Children: []*virt.Node{{Text: v.element.String()}}})
	}
}

// takeDetached removes a disk from the list of detached ones. It returns its element, or nil if the
// image must not be overwritten.
func (j *job) takeDetached(ctx context.Context, l *libvirt.Libvirt, d *disk) (found *virt.Node) {
	list := j.domain.root.Find("metadata", detachedList)
	for _, entry := range list.All(detachedImage) {
		x, err := virt.ParseXML(entry.Content())
		if err != nil {
			continue
		}

		s := storageOf(l, x)
		if entry.Attr("id") != d.id && !j.matchesByName(&drive{Disk: diskid.Describe(x), element: x, storage: s}, d) {
			continue
		}
		if j.target.Failback && !slices.Contains(j.target.Saved, s.Source) {
			continue
		}

		list.Remove(entry)
		attached := slices.ContainsFunc(j.domain.storageElements(), func(other *virt.Node) bool { return vm.StorageOf(other).Source == s.Source })
		if !attached && stampOf(j.chainOf(ctx, s).Chain) == entry.Attr("stamp") {
			found, d.id = x, cmp.Or(entry.Attr("id"), d.id)
		}
	}

	if list != nil && list.Find(detachedImage) == nil {
		j.domain.root.Find("metadata").Remove(list)
	}
	return found
}

// attach adds a disk that the domain lacks. A new element has no source yet.
func (j *job) attach(ctx context.Context, l *libvirt.Libvirt, d *disk) {
	d.element, d.action = j.takeDetached(ctx, l, d), api.RestoreAttach
	if d.element == nil {
		d.element = j.formerImage(ctx, l, d)
		d.former = d.element != nil
	}

	if d.element == nil {
		d.element, d.action = j.newElement(d), api.RestoreCreate
	} else {
		j.Images = append(j.Images, vm.StorageOf(d.element).Source)
	}

	j.dropIfTaken(d.element, "boot")
	j.domain.root.Find("devices").Add(d.element)
	j.disks = append(j.disks, d)
}

// newElement returns the device that a disk had at the point, with the cache settings of the VM's
// first disk.
func (j *job) newElement(d *disk) *virt.Node {
	x, h := &virt.Node{Name: "disk"}, d.hardware
	x.Set("device", "disk")

	for _, name := range []string{"cache", "discard"} {
		if len(j.models) > 0 && j.models[0].Find("driver").Attr(name) != "" {
			x.Ensure("driver").Set(name, j.models[0].Find("driver").Attr(name))
		}
	}

	for name, text := range map[string]string{"serial": h.Serial, "wwn": h.WWN} {
		if text != "" {
			x.Ensure(name).Add(&virt.Node{Text: text})
		}
	}

	if logical := int(d.Volume.GetBlockSize()); max(logical, h.PhysicalBlockSize) > 512 {
		x.Ensure("blockio").Set("logical_block_size", fmt.Sprint(logical))
		x.Ensure("blockio").Set("physical_block_size", fmt.Sprint(max(logical, h.PhysicalBlockSize)))
	}

	if h.Boot > 0 {
		x.Ensure("boot").Set("order", fmt.Sprint(h.Boot))
	}
	return x
}

// dropIfTaken removes the address or the boot order of a disk if another device has it.
func (j *job) dropIfTaken(x *virt.Node, name string) {
	own := x.Find(name)
	taken := func(other *virt.Node) bool {
		sameBus := own.Attr("type") != "drive" || other.Find("target").Attr("bus") == x.Find("target").Attr("bus")
		return other != x && other.Find(name) != nil && sameBus && slices.Equal(other.Find(name).Attrs, own.Attrs)
	}
	if own != nil && (slices.ContainsFunc(j.domain.root.Find("devices").Children, taken) || j.domain.root.Find("os", name) != nil) {
		x.Remove(own)
	}
}
