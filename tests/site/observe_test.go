package site

import (
	"bytes"
	"cmp"
	"path/filepath"
	"slices"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"

	"github.com/weirstor/weir/appliance/machine/virt"
)

// This file reads a VM from libvirt and from its images, without Weir.

func (s *site) call(h *host, calls func(*libvirt.Libvirt) error) {
	s.t.Helper()
	s.must(virt.Call(s.t.Context(), h.URI, calls))
}

func (v *vm) describe(h *host, flags libvirt.DomainXMLFlags) *libvirtxml.Domain {
	v.t.Helper()
	d := &libvirtxml.Domain{}
	v.call(h, func(l *libvirt.Libvirt) error {
		text, err := l.DomainGetXMLDesc(v.domain, flags)
		return cmp.Or(err, d.Unmarshal(text))
	})
	return d
}

func (v *vm) definition(h *host) *libvirtxml.Domain { return v.describe(h, libvirt.DomainXMLInactive) }

func (v *vm) marshal(element libvirtxml.Document) string {
	text, err := element.Marshal()
	v.must(err)
	return text
}

// power returns DomainNostate if the host does not have the VM.
func (v *vm) power(h *host) (state libvirt.DomainState) {
	v.call(h, func(l *libvirt.Libvirt) error {
		code, _, err := l.DomainGetState(v.domain, 0)
		if state = libvirt.DomainState(code); virt.HasCode(err, libvirt.ErrNoDomain) {
			return nil
		}
		return err
	})
	return state
}

func (v *vm) observe(h *host) machine {
	m, domain := machine{content: state{}, settings: map[string]string{}}, v.definition(h)
	for _, x := range domain.Devices.Disks {
		d := disk{
			name:    x.Target.Dev,
			bus:     x.Target.Bus,
			serial:  x.Serial,
			storage: v.storageOf(h, x.Source, x.Driver.Type),
		}
		if x.Encryption != nil || x.Source.Encryption != nil {
			d.secret, d.opaque = diskSecret, true
		}
		x.Target, x.Address = nil, nil
		m.disks, m.settings[d.image] = append(m.disks, d), v.marshal(&x)
	}

	if loader, store := domain.OS.Loader, domain.OS.NVRam; loader != nil && loader.Type == "pflash" {
		code, d := v.read(loader.Path), disk{name: variables, storage: storage{image: store.NVRam, format: "raw"}}
		if m.firmware = code[0]; !bytes.Equal(code, firmwareCode(m.firmware)) {
			v.t.Fatalf("WRONG MACHINE: the VM never had the firmware in %s", loader.Path)
		}
		if store.Source != nil {
			d.storage = v.storageOf(h, store.Source, "raw")
		}
		m.disks = append(m.disks, d)
	}

	for _, d := range m.disks {
		m.content[d.name] = v.contentOf(d.storage)
	}

	// Weir keeps its records in the metadata.
	domain.Devices.Disks, domain.OS.Loader, domain.OS.NVRam, domain.Metadata = nil, nil, nil, nil
	m.settings[""] = v.marshal(domain)
	return m
}

func (s *site) storageOf(h *host, x *libvirtxml.DomainDiskSource, format string) storage {
	found := storage{format: format, opaque: x.Block != nil || x.Network != nil}
	switch n := x.Network; {
	case x.File != nil:
		found.image = x.File.File
	case x.Block != nil:
		found.image = x.Block.Dev
	case x.Volume != nil:
		found.image = h.Virsh(s.t, "vol-path", x.Volume.Volume, "--pool", x.Volume.Pool)
	case n.Hosts[0].Socket != "":
		found.image = "nbd+unix:///" + n.Name + "?socket=" + n.Hosts[0].Socket
	default:
		found.image = "nbd://" + n.Hosts[0].Name + ":" + n.Hosts[0].Port + "/" + n.Name
	}

	return found
}

func (s *site) contentOf(from storage) cells {
	file, source := from.image, []string{"-f", from.format, from.image}
	if from.secret != "" {
		driver := map[string]string{"raw": "luks,", "qcow2": "qcow2,encrypt."}[from.format]
		source = []string{"--object", from.secret, "--image-opts", "driver=" + driver + "key-secret=key,file.filename=" + from.image}
	}

	if from.secret != "" || from.format != "raw" || !filepath.IsAbs(file) {
		file = s.named("content")
		s.tool(slices.Concat([]string{"qemu-img", "convert", "-U", "-O", "raw"}, source, []string{file})...)
	}

	content, err := cellsOf(s.read(file))
	if err != nil {
		s.t.Fatalf("WRONG IMAGE %s: %v", from.image, err)
	}
	return content
}
