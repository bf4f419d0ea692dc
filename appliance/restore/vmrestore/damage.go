package vmrestore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/appliance/machine/qemunbd"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// Parts of a qcow2 header, as specified in QEMU's docs/interop/qcow2.rst. The offsets are those of
// the lowest byte of each number.
const (
	qcow2Magic      = "QFI\xfb"
	cryptoExtension = "\x05\x37\xbe\x77\x00\x00\x00\x10" // its type and length
	versionAt       = 7
	encryptionAt    = 35
	featuresAt      = 79
	featureDirty    = 1
	featureCorrupt  = 2
	headerBytes     = 64 << 10 // one cluster of the default size
)

// container is the file, device or network disk that holds a qcow2 image.
type container struct {
	options qmp.Args // with which QEMU opens it
	size    int64
	header  []byte
}

// findDamage returns what is wrong with the metadata of a qcow2 image, or "". A write to such an
// image may destroy any other cluster, which reading it back does not show.
func (j *job) findDamage(ctx context.Context, d *disk) (string, error) {
	c := container{header: make([]byte, headerBytes)}
	if d.element.Find("source", "slices") == nil && c.readFile(d.storage.Path) == nil {
		return c.check(ctx)
	}
	if j.preview {
		return "", nil
	}

	raw := d.storage
	x, err := virt.ParseXML(raw.XML)
	if err != nil {
		return "", err
	}

	x.Remove(x.Find("backingStore"))
	for _, parent := range append(x.All("source"), x) {
		parent.Remove(parent.Find("encryption"))
	}

	raw.XML, raw.Format = x.String(), "raw"
	image, err := j.target.openImage(ctx, raw, vm.Reading, 0)
	if err != nil {
		return "", err
	}
	defer image.Close()

	at := image.server.Place
	c.size, c.options = image.size, qmp.Args{
		"driver": "nbd",
		"export": at.Export,
		"server": qmp.Args{"type": "unix", "path": at.Address},
	}

	if err := image.ReadAt(c.header, 0); err != nil {
		return "", err
	}
	return c.check(ctx)
}

func (c *container) readFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.ReadAt(c.header, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	c.options = qemunbd.File(path, true)
	c.size, err = f.Seek(0, io.SeekEnd)
	return err
}

func (c container) check(ctx context.Context) (damage string, _ error) {
	switch hasFeatures := c.header[versionAt] >= 3; {
	case !bytes.HasPrefix(c.header, []byte(qcow2Magic)):
		return "it is not in qcow2 format", nil
	case hasFeatures && c.header[featuresAt]&featureCorrupt != 0:
		return "QEMU has marked it as corrupt", nil
	case hasFeatures && c.header[featuresAt]&featureDirty != 0:
		return "", nil // it has lazy reference counts, which QEMU rebuilds before the first write
	case c.header[encryptionAt] != 0:
		dir, err := os.MkdirTemp("", "weir-check-")
		if err != nil {
			return "", err
		}
		defer os.RemoveAll(dir)
		if err := c.hideEncryption(ctx, filepath.Join(dir, "overlay")); err != nil {
			return "", err
		}
	}

	image, err := json.Marshal(qmp.Args{"driver": "qcow2", "backing": nil, "file": c.options})
	if err != nil {
		return "", err
	}

	const corrupt, leaked = 2, 3 // exit codes
	_, err = exec.CommandContext(ctx, "qemu-img", "check", "--force-share", "json:"+string(image)).Output()
	exit, failed := errors.AsType[*exec.ExitError](err)
	switch {
	case !failed || !exit.Exited():
		return "", cmp.Or(ctx.Err(), err)
	case exit.ExitCode() == leaked:
		return "", nil
	case exit.ExitCode() == corrupt:
		return "qemu-img check finds errors", nil
	}

	message := strings.TrimSpace(string(exit.Stderr))
	external := []string{"Permission denied", "No such file", "Failed to connect", "Cannot allocate memory"}
	if slices.ContainsFunc(external, func(cause string) bool { return strings.Contains(message, cause) }) {
		return "", fmt.Errorf("checking the image: %s", message)
	}
	return "its check fails:" + message[strings.LastIndex(message, ":")+1:], nil
}

// hideEncryption covers the container with an overlay at path, in which the header mentions no
// encryption. The metadata is not encrypted, but qemu-img would ask for the key, which only libvirt
// has. The clusters of the LUKS header then count as leaked.
func (c *container) hideEncryption(ctx context.Context, path string) error {
	header := bytes.Replace(c.header, []byte(cryptoExtension), []byte("weir"+cryptoExtension[4:]), 1)
	header[encryptionAt] = 0
	c.options = qmp.Args{"driver": "qcow2", "file": qemunbd.File(path, false), "backing": c.options}
	return createImage(ctx, vm.Storage{Path: path, Format: "qcow2"}, max(c.size, headerBytes), func(s vm.Storage) error {
		overlay, err := openImage(ctx, s, writingOverlay)
		if err != nil {
			return err
		}
		defer overlay.Close()

		if err := overlay.WriteAt(header, 0); err != nil {
			return err
		}
		return overlay.Flush()
	})
}
