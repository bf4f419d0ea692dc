package vmrestore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/platform"
	"github.com/weirstor/weir/appliance/machine/storeddomain"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// platformWork is what a job does with the firmware and the TPM.
type platformWork struct {
	host  platform.Host
	code  []byte // a firmware that the host lacks, or nil
	tpm   platform.TPM
	state []byte // for tpm; nil if that stays as it is
	lost  api.VolumeRanges
}

// matchPlatform gives the definition the firmware and the TPM of the point. It precedes matchDisks,
// because it places the UEFI variables.
func (j *job) matchPlatform(ctx context.Context, l *libvirt.Libvirt) error {
	if err := j.matchFirmware(ctx, l); err != nil {
		return err
	}
	return j.matchTPM(ctx, l)
}

// restores reports whether the target includes the part with a name.
func (j *job) restores(name string) bool {
	return len(j.target.Only) == 0 && !slices.Contains(j.target.Exclude, name)
}

func (j *job) matchFirmware(ctx context.Context, l *libvirt.Libvirt) error {
	root, def := j.domain.root, j.point.Definition
	boot := root.Find("os")
	resolved, err := virt.ParseXML(root.String())
	if err != nil || !j.restores(vm.NVRAMDisk) {
		return err
	}

	platform.Resolve(l, resolved)
	present := platform.LoaderOf(resolved)
	if def.Firmware == api.FirmwareBIOS && def.Domain != "" && present.Path != "" && j.restores(platform.CodeName) {
		boot.Unset("firmware")
		boot.Children = slices.DeleteFunc(boot.Children, func(x *virt.Node) bool { return x.Name == "firmware" || x.Name == "loader" || x.Name == "nvram" })
		j.note("the VM's firmware changes from UEFI to BIOS; its file of UEFI variables is kept")
		return nil
	}

	if chosen := resolved.Find("os", "nvram"); chosen != nil && platform.LoaderOf(root).Path == "" {
		*boot.Ensure("nvram") = *chosen
	}

	variables := j.point.volume(def.UEFIVariables)
	if def.UEFICode.Volume == "" || variables == nil || !j.restores(platform.CodeName) {
		return nil
	}

	have, _ := present.Read(ctx) // an unreadable firmware is replaced
	near := have
	if j.Confirmation != "" { // the cluster has named the file, and must not learn which of its blocks match
		near = nil
	}

	code, err := j.readPart(ctx, def.UEFICode.Volume, near)
	if code == nil {
		return err
	}

	if !bytes.Equal(have, code) || present.SMM != def.UEFICode.SMM {
		if def.UEFICode.SMM && !strings.Contains(boot.Find("type").Attr("machine"), "q35") {
			return api.WithAdvice(fmt.Errorf("%w: the firmware of the recovery point needs the chipset q35, which VM %s does not have", api.ErrConflict, j.Domain),
				api.Steps(api.Step("change its chipset with", "virsh edit "+shell.Word(j.Domain)), "then try again"))
		}

		loader, err := j.chooseLoader(ctx, l, code)
		if err != nil {
			return err
		}

		loader.SMM = def.UEFICode.SMM
		loader.Apply(root)
		j.note("the VM gets the firmware of the recovery point, %s, in place of %s", loader.Path, cmp.Or(present.Path, "the host's default"))
		present = loader
	}

	return j.placeVariables(ctx, l, present.Format, variables.GetSize())
}

// chooseLoader returns a file with the code. It prefers one of the host's own, which receives
// updates.
func (j *job) chooseLoader(ctx context.Context, l *libvirt.Libvirt, code []byte) (_ platform.Loader, err error) {
	known, _ := storeddomain.Unpack(j.point.Known) // there may be none
	for _, f := range append(platform.Installed(l), platform.LoaderOf(known)) {
		if f.Holds(ctx, code) {
			return f, nil
		}
	}

	w := &j.platform
	if w.host, err = platform.Locate(l); err != nil {
		return platform.Loader{}, err
	}

	w.code = code
	return platform.Loader{Path: w.host.CodePath(code), Format: "raw"}, j.checkPartWritable("firmware", w.host.CodeDir())
}

// placeVariables gives the domain a new file for its UEFI variables, unless the present one has the
// format and the size.
func (j *job) placeVariables(ctx context.Context, l *libvirt.Libvirt, format string, size int64) (err error) {
	x := j.domain.root.Find("os").Ensure("nvram")
	s := vm.StorageOf(x)
	if s.Path == "" && len(x.Elements()) > 0 { // on the network
		return nil
	}

	dir := filepath.Dir(s.Path)
	if s.Path != "" && s.Format == format {
		if chain, err := s.Chain(ctx); err != nil || chain.Size == size { // matchDisks deals with a missing or unreadable file
			return nil
		}
	}

	if info, missing := os.Stat(s.Path); missing != nil || !info.Mode().IsRegular() {
		dir, err = j.directory(l)
	}

	x.Attrs = []virt.Attribute{{Name: "format", Value: format}}
	x.SetContent(unusedPath(dir, j.Domain+"-"+vm.NVRAMDisk, ".fd"))
	return err
}

// matchTPM never removes a TPM, because a point also lacks one if it was excluded, or if the
// standby site could not emulate it.
func (j *job) matchTPM(ctx context.Context, l *libvirt.Libvirt) error {
	want, x := j.point.Definition.TPM, j.domain.root.Find("devices", "tpm")
	if want.Volume == "" || !j.restores(platform.TPMName) {
		if x != nil {
			j.note("the VM's TPM is not restored, and keeps the state that it has on this host")
		}
		return nil
	}

	if _, err := platform.DescribeTPM(x); x != nil && err != nil {
		return api.WithAdvice(fmt.Errorf("%w: the TPM of VM %s cannot be restored, because %w", api.ErrConflict, j.Domain, err),
			api.Steps(api.Step("protect the VM with --exclude tpm, or give it a plain emulated TPM with", "virsh edit "+shell.Word(j.Domain)), "then try again"))
	}

	volume, err := j.readPart(ctx, want.Volume, nil)
	if volume == nil {
		return err
	}

	w := &j.platform
	id, _ := virt.ParseUUID(j.target.UUID) // readDomain has checked it
	if w.host, err = platform.Locate(l); err != nil {
		return err
	}

	w.tpm = w.host.TPM(id, want.Version)
	if w.state, err = w.tpm.StateIn(volume); err != nil {
		return fmt.Errorf("%w: %s: %w", api.ErrDiffers, want.Volume, err)
	}
	if (x == nil || j.Missing) && !platform.EmulatesTPM(l) {
		return api.Advise(fmt.Errorf("%w: VM %s needs a TPM, which this host cannot emulate", api.ErrConflict, j.Domain), "install swtpm and swtpm-tools, and try again")
	}

	x = j.domain.root.Find("devices").Ensure("tpm")
	x.Set("model", want.Model)

	if backend := x.Ensure("backend"); backend.Attr("version") != want.Version {
		backend.Children = nil
		backend.Set("type", "emulator")
		backend.Set("version", want.Version)
	}

	dir := filepath.Dir(string(w.tpm))
	j.note("the TPM gets the state of the recovery point; any other state is kept in %s", dir)
	return j.checkPartWritable("TPM", dir)
}

func (j *job) checkPartWritable(what, dir string) error {
	if err := platform.CheckWritable(dir); err != nil {
		return api.Advise(fmt.Errorf("%w: the %s of VM %s cannot be restored: %w", api.ErrConflict, what, j.Domain, err), "give the gateway access, as weir setup does")
	}
	return nil
}

// localBytes is a blocksync.Reader.
type localBytes []byte

func (b localBytes) ReadAt(p []byte, off int64) error {
	if off > int64(len(b)) || copy(p, b[off:]) < len(p) {
		return io.ErrUnexpectedEOF
	}
	return nil
}

// readPart returns the content of a small volume. If the point has lost any of it, it records that
// and returns nil.
func (j *job) readPart(ctx context.Context, name string, near localBytes) ([]byte, error) {
	v := j.point.volume(name)
	if v.GetSize() <= 0 || v.GetSize() > platform.VolumeBytesMax {
		j.note("the recovery point has no usable volume %s, so that part of the VM stays as it is", name)
		return nil, nil
	}

	source, err := blocksync.NewSource(j.point.Conn, j.point.ID, v, near)
	if err != nil {
		return nil, err
	}

	content := make([]byte, v.GetSize())
	err = source.ReadAt(ctx, content, 0)
	if j.preview && j.target.Returned && errors.Is(err, rpc.ErrDenied) { // a peer may not read content yet
		j.note("volume %s is checked and restored after this gateway has taken the machine over", name)
		return nil, nil
	}

	if errors.Is(err, rpc.ErrDamaged) || poison.Check(ident.VolumeID{UUID: ident.UUID(v.GetVolume())}, content, 0) != nil {
		j.platform.lost = j.platform.lost.Append(name, api.Range{Len: v.GetSize()})
		j.note("volume %s is damaged in the recovery point; with --salvage, that part of the VM stays as it is", name)
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("reading volume %s: %w", name, err)
	}

	return content, nil
}

// preparePlatform precedes the guard, and only adds files.
func (j *job) preparePlatform(opt Options) error {
	w := j.platform
	if err := opt.checkLost(w.lost); err != nil {
		return err
	}

	if w.state != nil && (!j.Guarded || opt.Since.Point.IsZero()) { // otherwise the state is that of an earlier point
		if err := w.tpm.SetAside(); err != nil {
			return fmt.Errorf("saving the state of the TPM: %w", err)
		}
	}

	if w.code == nil {
		return nil
	}
	return w.host.InstallCode(w.code)
}

// writeTPM needs the guard.
func (j *job) writeTPM() error {
	if j.platform.state == nil {
		return nil
	}
	return j.platform.tpm.Write(j.platform.state)
}
