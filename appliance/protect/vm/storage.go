package vm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/weirstor/weir/appliance/machine/blockstat"
	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/intercept/durable"
)

// GuardSuffix is appended to the source of each disk in a domain's definition while a restore
// writes to the images.
const GuardSuffix = ".weir-restore-is-incomplete"

// NVRAMDisk is the name of the disk that stands for the UEFI variables.
const NVRAMDisk = nvramName

// Storage is what a domain's definition says about a disk or the UEFI variables. It lets a restore
// write exactly the images that a round would read.
type Storage struct {
	Name          string
	Path, Format  string // Path is empty for a volume of a pool, and for storage on the network
	Source        string // see diskid.Source
	XML           string // the element
	BlockSize     int
	Unprotectable string // why rounds leave the disk out, or ""
	Opaque        string // why only QEMU can open it, or ""

	backing []layer
}

// StorageOf reads an element <disk> or <nvram>.
func StorageOf(x *virt.Node) Storage {
	d := diskOf(x)
	if x.Name == "nvram" {
		d.Name, d.Image, d.Format = nvramName, cmp.Or(d.Image, strings.TrimSpace(x.Content())), cmp.Or(x.Attr("format"), "raw")
	}

	return Storage{
		Name:          d.Name,
		Path:          d.Image,
		Format:        d.Format,
		BlockSize:     d.BlockSize,
		Unprotectable: unprotectable(x),
		Opaque:        d.Opaque,
		Source:        cmp.Or(diskid.Source(x), d.Image),
		XML:           x.String(),
		backing:       d.Backing,
	}
}

// Place names the storage for users.
func (s Storage) Place() string { return cmp.Or(s.Path, s.Source) }

// Encryption returns the element <encryption> of a disk's active image, or else of a backing image,
// or nil.
func Encryption(x *virt.Node) *virt.Node {
	if x == nil {
		return nil
	}
	return cmp.Or(x.Find("source", "encryption"), x.Find("encryption"), Encryption(x.Find("backingStore")))
}

// IsDevice reports whether path is a block device.
func IsDevice(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.Mode().Type() == os.ModeDevice
}

// Chain describes the files of a Storage.
type Chain struct {
	Size      int64    // of the disk
	Snapshots bool     // the active image has internal snapshots
	Own       []string // the files of the active image
	Backing   []string // all others
}

// Chain reads the headers of the images, also while the VM runs. It fails unless opening s.Path
// gives the content that the guest sees. Even then, it returns all files that it has found.
func (s Storage) Chain(ctx context.Context) (c Chain, unusable error) {
	files := &c.Own
	for depth, l := 0, (layer{s.Path, s.Format}); l.path != ""; depth++ {
		*files = append(*files, l.path)
		info, err := describeImage(ctx, l)
		if depth == chainMax {
			err = fmt.Errorf("it has more than %d backing images", chainMax)
		}

		if err != nil {
			for _, declared := range s.backing[min(depth, len(s.backing)):] {
				c.Backing = append(c.Backing, declared.path)
			}
			return c, err
		}

		if depth == 0 {
			c.Size, c.Snapshots = info.Size, len(info.Snapshots) > 0
		}

		*files = append(*files, info.dataFiles()...)
		if info.Encrypted {
			unusable = fmt.Errorf("%s is encrypted", l.path)
		}

		files, l = &c.Backing, layer{info.Backing, info.BackingFormat}
		if depth < len(s.backing) && !l.same(s.backing[depth]) {
			l, unusable = s.backing[depth], errors.New("its definition and its headers name different backing images")
		}
	}

	return c, unusable
}

// WriteStamp returns a text that changes when this host writes to a file or device, but not when
// libvirt changes a file's owner.
func WriteStamp(path string) (string, error) {
	var d disk
	stamp, mark, err := d.statFile(path)
	switch {
	case !d.OnDevice:
		return mark, err
	case !blockstat.Counts(path):
		return "", fmt.Errorf("the kernel does not count the writes to %s", path)
	}
	return stamp, err
}

// WriteMark is like WriteStamp, but a restart of this host does not count as a write. The mark of a
// device is empty until this host writes to it.
func WriteMark(path string) (string, error) {
	var d disk
	_, mark, err := d.statFile(path)
	return mark, err
}

// QEMUImg runs qemu-img and returns its output.
func QEMUImg(ctx context.Context, args ...string) ([]byte, error) {
	return runTool(ctx, "qemu-img", args...)
}

// ConfirmPresence records that the images on this host are the VM's current ones, because a restore
// has written them. No Source may be using dir.
func ConfirmPresence(files durable.Files, dir string) error {
	st, _ := loadState(files, dir, func(string) {}) // a lost state is replaced
	st.Host, st.Seen, st.WriteMarks = "", "", nil
	return stateFile(dir).Write(files, st)
}
