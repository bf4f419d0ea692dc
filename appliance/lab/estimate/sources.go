package estimate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/target/shell"
)

// ErrNoDisk means that a plain word names neither a file nor a known VM.
var ErrNoDisk = errors.New("there is no file, device or VM")

// source is a file, a block device or an NBD export.
type source struct {
	name        string
	format      string // "": detected
	withBacking bool
}

// locate returns the disks with the given names. A plain word that names no file is a VM.
func (opt DiskOptions) locate(ctx context.Context, names []string) (sources []source, _ error) {
	for _, name := range names {
		if _, err := os.Stat(name); strings.Contains(name, "/") || !errors.Is(err, os.ErrNotExist) {
			sources = append(sources, source{name, opt.Format, opt.WithBacking})
			continue
		}

		disks, err := disksOfVM(ctx, cmp.Or(opt.Libvirt, virt.SystemURI), name)
		if err != nil {
			return nil, err
		}
		sources = append(sources, disks...)
	}
	return sources, nil
}

func disksOfVM(ctx context.Context, uri, name string) (sources []source, _ error) {
	var storage virt.Storage
	var exists bool
	err := virt.Call(ctx, uri, func(l *libvirt.Libvirt) error {
		domain, err := l.DomainLookupByName(name)
		if err != nil {
			return err
		}

		exists = true
		storage, err = virt.StorageOf(l, domain)
		return err
	})

	switch {
	case virt.HasCode(err, libvirt.ErrNoDomain):
		return nil, fmt.Errorf("%w %s", ErrNoDisk, shell.Word(name))
	case err != nil && !exists:
		return nil, fmt.Errorf("%w %s, as far as is known without libvirt: %w", ErrNoDisk, shell.Word(name), err)
	case err != nil:
		return nil, err
	case len(storage.Disks) == 0:
		return nil, fmt.Errorf("VM %s has no disk", shell.Word(name))
	}

	// The format comes from the definition, so a guest cannot make a raw disk refer to other files.
	for _, disk := range storage.Disks {
		if disk.Path == "" {
			return nil, fmt.Errorf("VM %s has a disk on the network; name its disks as block devices or NBD URIs instead", shell.Word(name))
		}
		sources = append(sources, source{name: disk.Path, format: disk.Format, withBacking: true})
	}
	return sources, nil
}

func (s source) open(ctx context.Context) (_ importer.Source, err error) {
	if !strings.Contains(s.name, "://") {
		if s.name, err = filepath.Abs(s.name); err != nil {
			return nil, err
		}
	}

	options := importer.Options{Format: s.format, Others: s.withBacking, InPlace: true, Verified: true, Sampling: true}
	return options.Open(ctx, s.name)
}
