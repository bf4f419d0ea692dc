package vmrestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/target/shell"
)

// findModels finds the disks from which a new image takes its directory and its encryption: the
// domain's own, or those of a copy's original.
func (j *job) findModels(l *libvirt.Libvirt) {
	model := j.domain
	if j.Missing && j.target.CopyOf != "" {
		model, _ = readDomain(l, j.target.CopyOf) // the original may be gone
	}
	j.models = diskid.Elements(model.root)
	j.decrypted = !j.target.Failback && slices.ContainsFunc(diskid.Read(model.root), func(d diskid.Disk) bool { return d.Decrypted })
}

// directory returns the directory for new images. It prefers one to which this process can write.
func (j *job) directory(l *libvirt.Libvirt) (string, error) {
	if j.target.Directory != "" {
		return j.target.Directory, nil
	}

	var dirs []string
	for _, x := range j.models {
		if s := storageOf(l, x); isFile(x, s) {
			dirs = append(dirs, filepath.Dir(s.Path))
		}
	}

	if p, _ := readPool(l, "default"); p.dir != "" { // it need not exist
		dirs = append(dirs, p.dir)
	}
	if len(dirs) == 0 {
		return "", api.Advise(fmt.Errorf("%w: VM %s needs a new image, and libvirt has no default directory for images", api.ErrInvalid, j.Domain), "name one with --dir")
	}
	return dirs[max(0, slices.IndexFunc(dirs, func(dir string) bool { return mayWrite(dir) == nil }))], nil
}

func mayWrite(dir string) error {
	return unix.Faccessat(unix.AT_FDCWD, dir+"/", unix.W_OK, unix.AT_EACCESS)
}

// unusedPath returns a path in dir at which no file exists, and which is not reserved.
func unusedPath(dir, name, extension string, reserved ...string) string {
	stem := filepath.Join(dir, strings.ReplaceAll(name, "/", "_"))
	for n, path := 2, stem+extension; ; n, path = n+1, fmt.Sprintf("%s-%d%s", stem, n, extension) {
		if _, err := os.Lstat(path); err != nil && !slices.Contains(reserved, path) {
			return path
		}
	}
}

// planMissing plans an image in place of one that does not exist.
func (j *job) planMissing(ctx context.Context, d *disk) error {
	if err := j.checkNotHidden(ctx, d); err != nil {
		return err
	}

	s := d.storage
	_, noLink := os.Readlink(s.Path)
	switch dir := j.target.Directory; {
	case d.Name == vm.NVRAMDisk && !isMissing(filepath.Dir(s.Path)):
	case dir != "" && filepath.Clean(dir) != filepath.Dir(s.Path):
		return j.planNewFile(ctx, d)
	case d.element.Attr("type") == "volume":
		return j.planVolume(ctx, d)
	case !d.isFile() || noLink == nil:
		return j.planElsewhere(ctx, d, fmt.Errorf("%s does not exist", s.Path))
	}

	return j.planCreation(d, s.Path)
}

// checkNotHidden refuses an image that is missing only in the mount namespace of this process.
// libvirt would overwrite it in place of the new image, and nothing would have saved it. The disks
// of a running VM are not opened, so Sync checks them after its shutdown.
func (j *job) checkNotHidden(ctx context.Context, d *disk) error {
	if j.Running || !d.isFile() {
		return nil
	}

	image, err := j.target.openImage(ctx, d.storage, vm.Reading, 0)
	// libvirt refuses a missing file before it starts QEMU. A failure of QEMU or of the connection
	// proves nothing.
	if errors.As(err, new(libvirt.Error)) && !virt.HasCode(err, libvirt.ErrInternalError) {
		return nil
	} else if err != nil {
		return j.refuse(d.storage, err)
	}

	image.Close()
	return api.Advise(j.refuse(d.storage, fmt.Errorf("libvirt can open %s, but the gateway cannot see that file", d.storage.Path)),
		"restart the gateway if the storage was mounted after its start; otherwise move the image to a directory that its service can see")
}

// planElsewhere plans a file in place of storage that Weir cannot create, if the operator has named
// a directory or the domain is new.
func (j *job) planElsewhere(ctx context.Context, d *disk, why error) error {
	if j.target.Directory == "" && !j.Missing {
		return api.Advise(j.refuse(d.storage, why), "make that storage available with at least %d bytes, or name a directory for a new image with --dir", d.Volume.GetSize())
	}
	return j.planNewFile(ctx, d)
}

func (j *job) planVolume(ctx context.Context, d *disk) error {
	var p pool
	source := d.element.Find("source")
	name := source.Attr("pool")
	err := j.target.withLibvirt(ctx, func(l *libvirt.Libvirt) (err error) {
		p, err = readPool(l, name)
		return err
	})

	path := filepath.Join(p.dir, source.Attr("volume"))
	switch {
	case virt.HasCode(err, libvirt.ErrNoStoragePool):
		return j.planElsewhere(ctx, d, err)
	case err != nil:
		return err
	case p.dir != "" && isMissing(path) && (p.active || p.kind == "dir"):
		return j.planCreation(d, path)
	case !p.active:
		return api.Advise(j.refuse(d.storage, fmt.Errorf("its pool %s is not active", name)), "%s",
			api.Step("name a directory for a new image with --dir, or start the pool", "virsh pool-start "+shell.Word(name)))
	case p.dir != "":
		return api.Advise(j.refuse(d.storage, fmt.Errorf("its pool does not list %s", path)), "%s", api.Step("to update the list", "virsh pool-refresh "+shell.Word(name)))
	case p.kind != "logical" && p.kind != "zfs":
		return j.planElsewhere(ctx, d, fmt.Errorf("%s does not exist", d.storage.Source))
	}

	d.element.Ensure("driver").Set("type", "raw") // libvirt does not format a device
	return j.planCreation(d, "")
}

// planReplacement plans an image in place of a damaged one, which is kept.
func (j *job) planReplacement(ctx context.Context, d *disk, damage string) error {
	s := d.storage
	if d.direct {
		d.replaced = s
	}
	if _, noLink := os.Readlink(s.Path); !d.isPlainFile() || noLink == nil || j.target.Directory != "" || d.clone != "" {
		j.note("%s is damaged (%s); it is left as it is, and disk %s gets a new image", s.Place(), damage, s.Name)
		return j.planNewFile(ctx, d)
	}
	d.setAside = unusedPath(filepath.Dir(s.Path), filepath.Base(s.Path)+".damaged", "")
	j.note("%s is damaged (%s); it is renamed to %s, and disk %s gets a new image", s.Path, damage, d.setAside, s.Name)
	return j.planCreation(d, s.Path)
}

// planNewFile plans an image at an unused path, beside the disk's file or in the directory for new
// images.
func (j *job) planNewFile(ctx context.Context, d *disk) error {
	var dir string
	err := j.target.withLibvirt(ctx, func(l *libvirt.Libvirt) (err error) {
		if dir = filepath.Dir(d.storage.Path); j.target.Directory != "" || !d.isFile() {
			dir, err = j.directory(l)
		}
		return err
	})
	if err != nil {
		return err
	}

	x, name, extension := d.element, j.Domain+"-"+d.storage.Name, ".qcow2"
	if base := filepath.Base(d.storage.Path); d.isFile() {
		name, extension = strings.TrimSuffix(base, filepath.Ext(base)), filepath.Ext(base)
	} else if d.Name != vm.NVRAMDisk {
		x.Ensure("driver").Set("type", "qcow2")
	}

	var reserved []string
	for _, other := range j.domain.storageElements() {
		reserved = append(reserved, vm.StorageOf(other).Path)
	}

	path := unusedPath(dir, name, extension, reserved...)
	if d.Name == vm.NVRAMDisk {
		x.Unset("type")
		x.Children = []*virt.Node{{Text: path}}
	} else {
		x.Set("type", "file")
		x.Remove(x.Find("auth"))
		source := x.Ensure("source")
		source.Attrs, source.Children = []virt.Attribute{{Name: "file", Value: path}}, source.All("encryption")
	}

	return j.planCreation(d, path)
}

// planCreation marks the storage that d.element names for creation. path is empty for a device of a
// pool.
func (j *job) planCreation(d *disk, path string) error {
	if err := j.planEncryption(d); err != nil {
		return err
	}

	x := d.element
	x.Remove(x.Find("backingStore"))
	for _, source := range x.All("source") {
		source.Remove(source.Find("slices"))
		source.Remove(source.Find("dataStore"))
	}

	d.action, d.storage, d.chain = api.RestoreCreate, vm.StorageOf(x), vm.Chain{}
	d.clone, d.former = "", false
	if d.storage.Path = path; path != "" {
		d.chain.Own = []string{path}
	}

	d.stamp = stampOf(d.chain) // of a damaged image
	if isMissing(filepath.Dir(path)) {
		j.note("the directory %s is created; if a file system belongs there, mount it first", filepath.Dir(path))
	}
	return nil
}

// planEncryption gives a new image a secret of the VM if the disk was encrypted, or if it is added
// to a VM whose disks all are.
func (j *job) planEncryption(d *disk) error {
	if d.Name == vm.NVRAMDisk {
		return nil
	}

	own, all := vm.Encryption(d.element), true
	found := own
	for _, x := range j.models {
		found, all = cmp.Or(found, vm.Encryption(x)), all && vm.Encryption(x) != nil
	}

	switch {
	case found == nil && d.hardware.Encrypted && !j.decrypted:
		return api.Advise(j.refuse(d.storage, errors.New("it was encrypted, and the VM names no secret for a new image")),
			"define the VM with an element <encryption> for that disk, and try again; its image need not exist")
	case found == nil || own == nil && !d.hardware.Encrypted && !all:
		return nil
	}

	encryption := &virt.Node{
		Name:     "encryption",
		Attrs:    []virt.Attribute{{Name: "format", Value: "luks"}},
		Children: found.All("secret"),
	}

	if slices.Contains(d.element.Children, own) {
		*own = *encryption
	} else {
		*d.element.Ensure("source").Ensure("encryption") = *encryption
	}

	return nil
}
