package vmrestore

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/qemunbd"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/target"
)

// Saved is a qcow2 overlay with the blocks in which a disk differed from a point. It shows the
// whole disk once the volume at that point has been exported to Base as a raw image.
type Saved struct {
	Disk   string `json:"disk"`
	Volume string `json:"volume"`
	File   string `json:"file"`
	Base   string `json:"base"`
	Bytes  int64  `json:"bytes"`
}

// SaveDifferences durably saves each disk that differs from a point in a new file, whose name has
// that of the image and how.ID. It changes neither the domain nor an existing file. progress may be
// nil.
func SaveDifferences(ctx context.Context, t Target, p Point, how Saving, progress func(api.Progress)) (all []Saved, err error) {
	j, err := newJob(ctx, t, p)
	defer j.close()

	switch {
	case err != nil:
		return nil, err
	case j.Running:
		return nil, j.changedError()
	case j.Guarded:
		return nil, fmt.Errorf("%w: the disks of VM %s are partly restored, so they have no state to save", api.ErrConflict, j.Domain)
	}

	for _, d := range j.disks {
		if d.action == api.RestoreCreate {
			continue
		}
		if err := j.compare(ctx, d, nil, Options{Progress: progress}); err != nil {
			return nil, fmt.Errorf("comparing disk %s: %w", d.Name, err)
		}
		if d.source.Equal(d.difference) && d.chain.Size <= d.newSize {
			continue
		}

		saved, err := j.save(ctx, d, how, progress)
		if err != nil {
			return nil, fmt.Errorf("saving disk %s of VM %s: %w", d.Name, j.Domain, err)
		}

		all = append(all, saved)
	}

	return all, j.checkUnwritten(ctx)
}

func (j *job) save(ctx context.Context, d *disk, how Saving, progress progressFunc) (s Saved, _ error) {
	dir, err := how.directory(ctx, j, d)
	if err == nil {
		err = virt.CreateDirectory(dir)
	}
	if err != nil {
		return s, err
	}

	if err := reserve.Measure(dir).Check("the file", d.difference.Bytes()); err != nil && d.former {
		return s, api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "free some space, or name a directory for a new image with --dir")
	} else if err != nil {
		return s, errNoSpaceToSave(err)
	}

	s = Saved{
		Disk:   d.Name,
		Volume: d.Volume.GetName(),
		File:   unusedPath(dir, filepath.Base(d.storage.Place())+".unsent-"+how.ID, ".qcow2"),
	}

	s.Base = s.File + ".base"
	create := []string{"-o", fmt.Sprint("cluster_size=", overlayCluster), "-u", "-F", "raw", "-b", "./" + filepath.Base(s.Base)}
	open := qemunbd.Options{Image: qmp.Args{"driver": "qcow2", "backing": nil}, Writable: true}
	if vm.Encryption(d.element) != nil { // libvirt need not reveal the disk's own secret, so the file gets another one
		open.Object, open.Image["encrypt.key-secret"] = "secret,id=key,file="+strings.ReplaceAll(how.KeyFile, ",", ",,"), "key"
		create = append(create, "--object", open.Object, "-o", overlayEncryption)
	}

	err = createImage(ctx, vm.Storage{Path: s.File, Format: "qcow2"}, d.chain.Size, func(overlay vm.Storage) error {
		open.Image["file"] = qemunbd.File(overlay.Path, false)
		to, err := serveImage(ctx, overlay, open)
		if err != nil {
			return err
		}
		defer to.Close()
		s.Bytes, err = j.copyDifferences(ctx, d, to, progress)
		return err
	}, create...)
	return s, err
}

// luksHash is the hash with which a new encrypted image derives its key.
//
// QEMU measures the speed of the hash, and versions before 9.2.1 fail if the measurement ends
// within one tick of the kernel's clock. That happens with the default, SHA-256, on a processor
// that has instructions for it. SHA-512 takes several ticks.
const luksHash = "sha512"

// overlayEncryption has the options of qemu-img for an encrypted saved file. The passphrase is
// random, so it needs no slow derivation.
const overlayEncryption = "encrypt.format=luks,encrypt.key-secret=key,encrypt.iter-time=10,encrypt.hash-alg=" + luksHash

// overlayCluster is the cluster size of a saved file. With 4 KiB, QEMU would limit the disk to 8
// TiB.
const overlayCluster = 4 * leaf.BlockSize

// copyDifferences copies the clusters that differ from the point, and the data beyond its end.
func (j *job) copyDifferences(ctx context.Context, d *disk, to *Image, progress progressFunc) (copied int64, err error) {
	from, err := j.read(ctx, d)
	if err != nil {
		return 0, err
	}

	buf, total, done := make([]byte, blocksync.RangeBytesMax+2*overlayCluster), d.difference.Bytes(), int64(0)
	transfer := func(r target.Range) error {
		off, end := max(done, r.Off/overlayCluster*overlayCluster), min(from.size, (r.End()+overlayCluster-1)/overlayCluster*overlayCluster)
		if off >= end {
			return nil
		}
		if err := from.ReadAt(buf[:end-off], off); err != nil {
			return err
		}
		copied, done = copied+end-off, end
		progress.report("saving", d, copied, total)
		return to.WriteAt(buf[:end-off], off)
	}

	for r := range d.difference.Ranges() {
		if err := transfer(r); err != nil {
			return 0, err
		}
	}

	const step = 1 << 20
	for off := from.DataFrom(d.Volume.GetSize(), from.size); off < from.size; off = from.DataFrom(off+step, from.size) {
		if err := transfer(target.Range{Off: off, Len: step}); err != nil {
			return 0, err
		}
	}

	return copied, to.Flush()
}
