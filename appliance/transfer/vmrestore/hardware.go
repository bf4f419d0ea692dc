package vmrestore

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// directory returns the directory for new images.
func (j *job) directory(l *libvirt.Libvirt) (string, error) {
	if j.target.Directory != "" {
		return j.target.Directory, nil
	}
	model := j.domain
	if j.Missing && j.target.CopyOf != "" {
		model, _ = readDomain(l, j.target.CopyOf) // the original may be gone
	}
	for _, x := range slices.DeleteFunc(model.root.All("devices", "disk"), isRemovable) {
		if path := storageOf(l, x).Path; filepath.IsAbs(path) && !isDevice(path) {
			return filepath.Dir(path), nil
		}
	}
	if pool, err := l.StoragePoolLookupByName("default"); err == nil {
		text, _ := l.StoragePoolGetXMLDesc(pool, 0) // without a description, the pool is not used
		if x, _ := virt.ParseXML(text); slices.Contains([]string{"dir", "fs", "netfs"}, x.Attr("type")) {
			return x.Find("target", "path").Content(), nil
		}
	}
	return "", api.Advise(fmt.Errorf("%w: VM %s needs a new image, and libvirt has no default directory for images", api.ErrInvalid, j.Domain), "name one with --dir")
}

// unusedPath returns a path in dir at which no file exists.
func unusedPath(dir, name, extension string) string {
	stem := filepath.Join(dir, strings.ReplaceAll(name, "/", "_"))
	for n, path := 2, stem+extension; ; n, path = n+1, fmt.Sprintf("%s-%d%s", stem, n, extension) {
		if _, err := os.Lstat(path); err != nil {
			return path
		}
	}
}

// The element in a domain's metadata that lists its detached disks.
const (
	detachedNamespace = "https://github.com/weirstor/weir/restore"
	detachedList      = "weirrestore:detached"
	detachedImage     = "weirrestore:image"
)

// detach removes a disk that the point lacks. If it stayed, its newer LVM or RAID metadata could override that of the restored disks.
func (j *job) detach(ctx context.Context, x *virt.Node, s vm.Storage) {
	j.domain.root.Find("devices").Remove(x)
	j.Disks = append(j.Disks, api.RestoredDisk{Name: s.Name, Action: api.RestoreDetach, Image: s.Path, Format: s.Format})
	if !j.Running {
		list := j.domain.root.Ensure("metadata").Ensure(detachedList)
		list.Set("xmlns:weirrestore", detachedNamespace)
		stamp := virt.Attribute{Name: "stamp", Value: optionalStamp(ctx, s)}
		list.Add(&virt.Node{Name: detachedImage, Attrs: []virt.Attribute{stamp}, Children: []*virt.Node{{Text: x.String()}}})
	}
}

// optionalStamp returns the stamp of s, or "" if it has none.
func optionalStamp(ctx context.Context, s vm.Storage) (stamp string) {
	if chain, err := s.Chain(ctx); err == nil && s.Opaque == "" {
		stamp, _ = stampOf(ctx, chain)
	}
	return stamp
}

// takeDetached removes the disks of a name from the list of detached ones. It returns the latest that was not written since, or nil.
func (j *job) takeDetached(ctx context.Context, l *libvirt.Libvirt, name string) (found *virt.Node) {
	list := j.domain.root.Find("metadata", detachedList)
	for _, entry := range list.All(detachedImage) {
		if x, _ := virt.ParseXML(entry.Content()); x.Find("target").Attr("dev") == name {
			list.Remove(entry)
			if stamp := optionalStamp(ctx, storageOf(l, x)); stamp != "" && stamp == entry.Attr("stamp") {
				found = x
			}
		}
	}
	if list != nil && list.Find(detachedImage) == nil {
		j.domain.root.Find("metadata").Remove(list)
	}
	return found
}

// attach adds a disk that the domain lacks.
func (j *job) attach(ctx context.Context, l *libvirt.Libvirt, d Disk) error {
	named := func(x *virt.Node) bool { return x.Find("target").Attr("dev") == d.Name }
	devices := j.domain.root.Find("devices")
	if slices.ContainsFunc(devices.All("disk"), named) {
		return api.Advise(j.refuse(vm.Storage{Name: d.Name}, fmt.Errorf("a removable drive now has the name %s", d.Name)), "remove or rename that drive, and try again")
	}
	x := j.takeDetached(ctx, l, d.Name)
	if x == nil {
		root, err := j.generate(l)
		if err != nil {
			return err
		}
		disks := root.All("devices", "disk")
		i := slices.IndexFunc(disks, named)
		if i < 0 {
			return j.refuse(vm.Storage{Name: d.Name}, fmt.Errorf("a machine has at most %d disks", machinedef.DisksMax))
		}
		x = disks[i]
	}
	for _, name := range []string{"address", "boot"} { // another device may have taken its place
		own := x.Find(name)
		taken := func(other *virt.Node) bool {
			return other.Find(name) != nil && slices.Equal(other.Find(name).Attrs, own.Attrs)
		}
		if own != nil && (slices.ContainsFunc(devices.Children, taken) || j.domain.root.Find("os", name) != nil) {
			x.Remove(own)
		}
	}
	devices.Add(x)
	return j.add(ctx, &disk{Disk: d, element: x, storage: storageOf(l, x), action: api.RestoreAttach})
}
