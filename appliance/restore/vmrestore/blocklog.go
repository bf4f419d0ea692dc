package vmrestore

import (
	"bufio"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// blockLog is a file of encrypted ranges of a disk, as docs/dev/formats/failback.md specifies.
type blockLog struct {
	Path  string `json:"path"`
	Bytes int64  `json:"bytes"` // that are durable; a crash may have left more
}

const (
	logHeaderBytes = 16
	logRangeMax    = 1 << 20
)

// logCipher returns the cipher for the passphrase in a file.
func logCipher(keyFile string) (cipher.AEAD, error) {
	passphrase, err := os.ReadFile(keyFile)
	if err != nil {
		return nil, fmt.Errorf("reading the key of the saved blocks: %w", err)
	}
	key := sha256.Sum256(passphrase)
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// append durably adds ranges of a disk. It calls progress with the size of each.
func (b *blockLog) append(key cipher.AEAD, disk blocksync.Reader, set ranges.Set, progress func(n int64)) error {
	f, err := os.OpenFile(b.Path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()

	w, buf := bufio.NewWriterSize(io.NewOffsetWriter(f, b.Bytes), logRangeMax), make([]byte, logRangeMax)
	space, added, left := reserve.Measure(b.Path), int64(0), set.Len()
	for _, r := range set {
		for off := r.Off; off < r.End(); off += logRangeMax {
			data := buf[:min(logRangeMax, r.End()-off)]
			if err := disk.ReadAt(data, off); err != nil {
				return err
			}

			record := sealRange(key, off, data)
			if added += int64(len(record)); added > space.Available() {
				_ = f.Truncate(b.Bytes) // this only frees the space
				return errNoSpaceToSave(space.Check("saving the blocks that are overwritten", added+left))
			}

			if _, err := w.Write(record); err != nil {
				return err
			}

			left -= int64(len(data))
			progress(int64(len(data)))
		}
	}

	if err = w.Flush(); err == nil {
		err = f.Sync()
	}
	if err == nil && b.Bytes == 0 {
		err = durable.SyncOSDir(filepath.Dir(b.Path))
	}
	if err == nil {
		b.Bytes += added
	}
	return err
}

func sealRange(key cipher.AEAD, off int64, data []byte) []byte {
	header := binary.LittleEndian.AppendUint64(nil, uint64(off))
	header = binary.LittleEndian.AppendUint32(header, uint32(len(data)))
	if leaf.IsZero(data) {
		data = nil
	}
	header = binary.LittleEndian.AppendUint32(header, uint32(len(data)))
	return append(header, key.Seal(nil, nil, data, header)...)
}

// read calls visit for each range. data is empty for zeroes, and is valid only during the call.
func (b *blockLog) read(key cipher.AEAD, visit func(r target.Range, data []byte) error) error {
	if b.Bytes == 0 {
		return nil
	}

	f, err := os.Open(b.Path)
	if err != nil {
		return err
	}
	defer f.Close()

	in, header, buf := bufio.NewReader(f), make([]byte, logHeaderBytes), make([]byte, logRangeMax+key.Overhead())
	for at := int64(0); at < b.Bytes; {
		_, err := io.ReadFull(in, header)
		sealed := buf[:int(min(binary.LittleEndian.Uint32(header[12:]), logRangeMax))+key.Overhead()]
		if err == nil {
			_, err = io.ReadFull(in, sealed)
		}

		var data []byte
		if err == nil {
			data, err = key.Open(sealed[:0], nil, sealed, header)
		}
		if err != nil {
			return fmt.Errorf("%s is damaged at byte %d, or has another key: %w", b.Path, at, err)
		}
		if err := visit(target.Range{Off: int64(binary.LittleEndian.Uint64(header)), Len: int64(binary.LittleEndian.Uint32(header[8:]))}, data); err != nil {
			return err
		}

		at += int64(logHeaderBytes + len(sealed))
	}

	return nil
}
