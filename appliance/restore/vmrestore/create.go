package vmrestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html"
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
	"github.com/weirstor/weir/intercept/durable"
)

// pool is a storage pool of libvirt.
type pool struct {
	handle libvirt.StoragePool
	kind   string
	dir    string // empty unless its volumes are files
	active bool
}

func readPool(l *libvirt.Libvirt, name string) (p pool, err error) {
	if p.handle, err = l.StoragePoolLookupByName(name); err != nil {
		return p, err
	}
	active, noState := l.StoragePoolIsActive(p.handle)
	text, noText := l.StoragePoolGetXMLDesc(p.handle, 0)
	x, err := virt.ParseXML(text)
	if p.kind, p.active = x.Attr("type"), active != 0; slices.Contains([]string{"dir", "fs", "netfs"}, p.kind) {
		p.dir = filepath.Clean(x.Find("target", "path").Content())
	}
	return p, cmp.Or(noState, noText, err)
}

// existingParent returns the nearest directory above path that exists.
func existingParent(path string) string {
	if path = filepath.Dir(path); isMissing(path) {
		return existingParent(path)
	}
	return path
}

// checkCreatable returns an error if the new image of d lacks its directory or its secret.
func (j *job) checkCreatable(ctx context.Context, d *disk) error {
	if path := d.storage.Path; path != "" {
		dir := existingParent(path)
		leftToLibvirt := dir == filepath.Dir(path) && errors.Is(mayWrite(dir), os.ErrPermission)
		if err := mayWrite(dir); err != nil && !leftToLibvirt {
			return api.Advise(j.refuse(d.storage, fmt.Errorf("the gateway cannot write to %s: %w", dir, err)), "name another directory for its new image with --dir")
		}
	}

	secret := vm.Encryption(d.element).Find("secret")
	if secret == nil {
		return nil
	}

	return j.target.withLibvirt(ctx, func(l *libvirt.Libvirt) (err error) {
		if id, noUUID := virt.ParseUUID(strings.ReplaceAll(secret.Attr("uuid"), "-", "")); noUUID == nil {
			_, err = l.SecretLookupByUUID(id)
		} else {
			_, err = l.SecretLookupByUsage(int32(libvirt.SecretUsageTypeVolume), secret.Attr("usage"))
		}

		if virt.HasCode(err, libvirt.ErrNoSecret) {
			return api.WithAdvice(j.refuse(d.storage, fmt.Errorf("its new image must be encrypted: %w", err)),
				api.Steps(
					api.Step("create that secret, which may have a new passphrase", "virsh secret-define FILE", "virsh secret-set-value UUID --interactive"),
					"then try again"))
		}

		return err
	})
}

// create creates the empty image of d. libvirt does that if it needs a pool, a secret, or the
// rights of another user.
func (j *job) create(ctx context.Context, d *disk) error {
	if d.setAside != "" {
		if err := durable.Rename(d.storage.Path, d.setAside); err != nil {
			return err
		}
	}

	if err := virt.CreateDirectory(filepath.Dir(d.storage.Path)); err != nil {
		return err
	}
	if d.isPlainFile() && d.element.Attr("type") != "volume" && vm.Encryption(d.element) == nil {
		return createImage(ctx, d.storage, d.newSize, func(vm.Storage) error { return nil })
	}

	err := j.target.withLibvirt(context.WithoutCancel(ctx), d.createVolume)
	if err == nil && d.isFile() {
		err = syncFile(filepath.Dir(d.storage.Path))
	}
	return err
}

func (d *disk) createVolume(l *libvirt.Libvirt) error {
	x, err := virt.ParseXML(d.storage.XML) // without the guard
	if err != nil {
		return err
	}

	dir, name := filepath.Dir(d.storage.Path), cmp.Or(x.Find("source").Attr("volume"), filepath.Base(d.storage.Path))
	p, release, err := openPool(l, x.Find("source").Attr("pool"), dir)
	if err != nil {
		return err
	}
	defer release()

	var allocation, target string
	if d.isFile() {
		allocation, target = "<allocation>0</allocation>", fmt.Sprintf("<format type='%s'/>", d.storage.Format)
		if d.storage.Format == "qcow2" {
			target += "<compat>1.1</compat>"
		}
		var st unix.Stat_t
		if mayWrite(dir) != nil && unix.Stat(dir, &st) == nil { // a file server may refuse root too
			target += fmt.Sprintf("<permissions><mode>0600</mode><owner>%d</owner><group>%d</group></permissions>", st.Uid, st.Gid)
		}
	}

	if encryption := vm.Encryption(x); encryption != nil {
		cipher := encryption.Ensure("cipher") // QEMU's defaults, except for the hash
		cipher.Set("name", "aes")
		cipher.Set("size", "256")
		cipher.Set("mode", "xts")
		cipher.Set("hash", luksHash)
		target += encryption.String()
	}

	volume, err := l.StorageVolCreateXML(p, fmt.Sprintf("<volume><name>%s</name><capacity>%d</capacity>%s<target>%s</target></volume>",
		html.EscapeString(name), d.newSize, allocation, target), 0)
	if err == nil && d.storage.Path == "" {
		d.storage.Path, err = l.StorageVolGetPath(volume)
		d.chain.Own = []string{d.storage.Path}
	}

	return err
}

// openPool returns the pool with a name, or else one for a directory, with a current list of
// volumes. release removes a pool that it had to create, but not its files.
func openPool(l *libvirt.Libvirt, name, dir string) (_ libvirt.StoragePool, release func(), _ error) {
	handles, _, err := l.ConnectListAllStoragePools(1, 0)
	if err != nil {
		return libvirt.StoragePool{}, nil, err
	}

	for _, h := range handles {
		switch p, _ := readPool(l, h.Name); { // a pool may have been removed meanwhile
		case h.Name != name && (name != "" || p.dir != dir):
		case p.active:
			return h, func() {}, l.StoragePoolRefresh(h, 0)
		default:
			return h, func() {}, l.StoragePoolCreate(h, 0)
		}
	}

	h, err := l.StoragePoolCreateXML(fmt.Sprintf("<pool type='dir'><name>weir-%s</name><target><path>%s</path></target></pool>", diskid.Derive(dir), html.EscapeString(dir)), 0)
	return h, func() { _ = l.StoragePoolDestroy(h) }, err // a transient pool that remains does no harm
}
