package slots

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/intercept/durable"
)

const (
	loaderPath = "EFI/BOOT/BOOTX64.EFI"
	// labelSearch is a command in the loaders of releases up to 0.6.0.
	labelSearch = "search --no-floppy --label"
)

// RepairLoader replaces the boot loader for UEFI with the file source, if the installed one accepts
// any disk with the boot partition's label. It reports whether it has done that. Other loaders
// stay, because no trial protects the change of a loader. After an error or a power cut, the
// partition has one of the two loaders, and the call can be repeated.
func (b *Boot) RepairLoader(ctx context.Context, source string) (bool, error) {
	unlock, err := b.lock()
	if err != nil {
		return false, err
	}
	defer unlock()

	path := filepath.Join(b.Dir, loaderPath)
	installed, err := os.ReadFile(path)
	if err != nil || !bytes.Contains(installed, []byte(labelSearch)) {
		return false, err
	}

	loader, err := os.ReadFile(source)
	if err != nil {
		return false, err
	}

	err = b.writable(ctx, func() error { return replaceOnFAT(path, loader) })
	return err == nil, err
}

// replaceOnFAT replaces a file on a file system without a journal. The rename changes a single
// directory entry. The former file stays open until that entry is on the disk, so that its clusters
// are not freed before.
func replaceOnFAT(path string, content []byte) error {
	temporary := filepath.Join(filepath.Dir(path), "LOADER.NEW")
	if err := os.RemoveAll(temporary); err != nil {
		return err
	}
	if err := write(temporary, bytes.NewReader(content)); err != nil {
		return err
	}

	sum := sha256.Sum256(content)
	if err := verify(temporary, Part{Bytes: int64(len(content)), SHA256: hex.EncodeToString(sum[:])}); err != nil {
		return err
	}

	former, err := os.Open(path)
	if err != nil {
		return err
	}
	defer former.Close()

	if err := durable.Rename(temporary, path); err != nil {
		return err
	}

	renamed, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(renamed.Sync(), renamed.Close()) // Linux writes the directory entry with the file
}
