package vmrestore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/backoff"
)

// headers is the result of vm.Storage.Chain.
type headers struct {
	vm.Chain
	unusable error // why qemu-nbd cannot read the disk
}

// chainOf reads the headers of a disk's images, once for each job.
func (j *job) chainOf(ctx context.Context, s vm.Storage) headers {
	h, ok := j.headers[s.Source]
	if !ok {
		h.Chain, h.unusable = s.Chain(ctx)
		j.headers[s.Source] = h
	}
	return h
}

func localFiles(c vm.Chain) []string {
	return slices.DeleteFunc(slices.Concat(c.Own, c.Backing), func(path string) bool { return !filepath.IsAbs(path) })
}

func showsAllChanges(c vm.Chain) bool { return vm.ShowsAllChanges(slices.Concat(c.Own, c.Backing)...) }

// stampOf returns a text that changes when a file of the chain is written. It returns "" for a
// network disk, and if a file is missing or hidden from this process.
func stampOf(c vm.Chain) string {
	if len(c.Own) == 0 {
		return ""
	}

	all := sha256.New()
	for _, path := range localFiles(c) {
		stamp, err := vm.WriteStamp(path)
		if err != nil {
			return ""
		}
		fmt.Fprintln(all, stamp)
	}

	return fmt.Sprintf("%.16x", all.Sum(nil))
}

// stampDomain returns Plan.Stamp.
func (j *job) stampDomain(ctx context.Context, l *libvirt.Libvirt) string {
	all := sha256.New()
	for _, x := range slices.DeleteFunc(j.domain.storageElements(), isRemovable) {
		if s := storageOf(l, x); !j.Running && !j.Guarded && j.target.protects(s) {
			fmt.Fprintln(all, stampOf(j.chainOf(ctx, s).Chain))
		}
	}
	return fmt.Sprintf("%.16x", all.Sum(nil))
}

// checkNoWriter returns an error if a program has a file of the chain open for writing. It waits
// briefly, because that may be the disk server of a gateway that was killed. For a file that this
// process cannot open, QEMU's own locks have to do.
func checkNoWriter(ctx context.Context, c vm.Chain) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for _, path := range localFiles(c) {
		for err := (vfs.OS{}).CheckNoWriter(path); errors.Is(err, vfs.ErrLocked); err = (vfs.OS{}).CheckNoWriter(path) {
			if backoff.Sleep(ctx, 100*time.Millisecond) != nil {
				return err
			}
		}
	}
	return nil
}

// checkUnwritten returns an error if an image was written since the job was planned.
func (j *job) checkUnwritten(ctx context.Context) error {
	for _, d := range j.disks {
		if d.writer == nil && checkNoWriter(ctx, d.chain) != nil || stampOf(d.chain) != d.stamp {
			return j.changedError()
		}
	}
	return nil
}

// checkOtherWrites returns an error if another program has written an image since the job was
// planned. The job calls it before it writes the image itself, or else at its end. The stamps of
// the Result would otherwise hide that write from the next Sync.
func (j *job) checkOtherWrites(d *disk) error {
	if localStamp(d.chain) != d.local { // this is no error, because the file behind a loop device may hold other volumes too
		d.local = ""
	}
	if d.action == api.RestoreCreate || stampOf(d.chain) == d.stamp {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: another program has written to %s while disk %s of VM %s was being restored",
		api.ErrConflict, d.storage.Place(), d.Name, j.Domain), "stop that program, and try again")
}
