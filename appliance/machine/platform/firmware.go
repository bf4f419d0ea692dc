package platform

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/intercept/durable"
)

// Loader is a file with the code of a UEFI firmware.
type Loader struct {
	Path   string
	Format string // raw or qcow2
	SMM    bool   // only System Management Mode may write the variables
}

// LoaderOf returns the loader that a domain names. Without one, its path is empty.
func LoaderOf(domain *virt.Node) Loader {
	x := domain.Find("os", "loader")
	if x.Attr("type") != "pflash" {
		return Loader{}
	}
	return Loader{strings.TrimSpace(x.Content()), cmp.Or(x.Attr("format"), "raw"), x.Attr("secure") == "yes"}
}

// Read returns the code.
func (f Loader) Read(ctx context.Context) ([]byte, error) {
	if f.Format == "raw" {
		return readFile(f.Path, VolumeBytesMax)
	}

	dir, err := os.MkdirTemp("", "weir-firmware-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)

	raw := filepath.Join(dir, "code")
	if _, err := readFile(f.Path, VolumeBytesMax); err != nil || !filepath.IsAbs(f.Path) { // qemu-img would also accept a URL
		return nil, cmp.Or(err, fmt.Errorf("%q is not an absolute path", f.Path))
	}
	if out, err := exec.CommandContext(ctx, "qemu-img", "convert", "-U", "-f", "qcow2", "-O", "raw", f.Path, raw).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("reading %s: %w: %s", f.Path, err, bytes.TrimSpace(out))
	}
	return readFile(raw, VolumeBytesMax)
}

// Holds reports whether the loader is readable and has the code.
func (f Loader) Holds(ctx context.Context, code []byte) bool {
	have, err := f.Read(ctx)
	return err == nil && bytes.Equal(have, code)
}

// Apply makes a domain use the loader, in place of one that libvirt chooses.
func (f Loader) Apply(domain *virt.Node) {
	boot := domain.Ensure("os")
	boot.Unset("firmware")
	boot.Remove(boot.Find("firmware"))
	x := boot.Ensure("loader")
	x.Attrs = []virt.Attribute{{Name: "readonly", Value: "yes"}, {Name: "type", Value: "pflash"}, {Name: "format", Value: f.Format}}
	x.SetContent(f.Path)
	domain.Ensure("features").Ensure("acpi")

	if f.SMM {
		x.Set("secure", "yes")
		domain.Ensure("features").Ensure("smm").Set("state", "on")
		if domain.Find("pm", "suspend-to-mem") == nil { // the 2 MiB build of OVMF would hang
			domain.Ensure("pm").Ensure("suspend-to-mem").Set("enabled", "no")
		}
	}
}

// CodePath returns the path at which InstallCode stores a firmware. All machines with that firmware
// share the file.
func (h Host) CodePath(code []byte) string {
	return filepath.Join(h.CodeDir(), fmt.Sprintf("weir-%x.fd", sha256.Sum256(code)))
}

// InstallCode durably stores a firmware. Everybody may read it, because libvirt does not give a
// loader to QEMU's user.
func (h Host) InstallCode(code []byte) error {
	path := h.CodePath(code)
	if have, err := readFile(path, VolumeBytesMax); err == nil && bytes.Equal(have, code) {
		return nil
	}
	return writeFile(path, durable.ForAll, code)
}

// Installed returns the loaders of the host's firmware packages.
func Installed(l *libvirt.Libvirt) (loaders []Loader) {
	for _, x := range capabilities(l).All("os", "loader", "value") {
		f := Loader{Path: x.Content(), Format: "raw"}
		if filepath.Ext(f.Path) == ".qcow2" {
			f.Format = "qcow2"
		}
		loaders = append(loaders, f)
	}
	return loaders
}

var flashFile = regexp.MustCompile(`"filename":("(?:[^"\\]|\\.)*"),"node-name":"libvirt-pflash([01])-storage"`)

// Resolve adds the loader and the file of variables to a domain that leaves their choice to
// libvirt. Before version 9.2, libvirt names them only while the domain runs. The domain stays
// unchanged if the host has no such firmware.
func Resolve(l *libvirt.Libvirt, domain *virt.Node) {
	if domain.Find("os").Attr("firmware") != "efi" || LoaderOf(domain).Path != "" {
		return
	}

	var elements string
	for _, x := range slices.Concat(domain.All("name"), domain.All("os"), domain.All("features")) {
		elements += x.String()
	}

	line, _ := commandLine(l, elements)
	for _, flash := range flashFile.FindAllStringSubmatch(line, 2) {
		var path string
		switch {
		case json.Unmarshal([]byte(flash[1]), &path) != nil:
		case flash[2] == "0":
			Loader{path, "raw", strings.Contains(line, "property=secure,value=on")}.Apply(domain)
		case domain.Find("os", "nvram", "source") == nil:
			domain.Find("os").Ensure("nvram").SetContent(path)
		}
	}
}
