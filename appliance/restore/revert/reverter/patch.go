package reverter

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/crc32c"
)

const (
	headerBytes   = 36
	dataBytesMax  = 1 << 20
	reservedBytes = 64 << 20 // free bytes that a patch always leaves for hosts
)

var (
	errDamaged = errors.New("the data that was fetched for the revert is damaged")
)

// write is one entry of a patch.
type write struct {
	volume ident.VolumeID
	off, n int64  // bytes
	data   []byte // n bytes, or none for zeroes
}

func (w write) encode() []byte {
	b := append(make([]byte, 4, headerBytes+len(w.data)), w.volume.UUID[:]...)
	b = binary.LittleEndian.AppendUint64(b, uint64(w.off))
	b = binary.LittleEndian.AppendUint32(b, uint32(w.n))
	b = binary.LittleEndian.AppendUint32(b, uint32(len(w.data)))
	b = append(b, w.data...)
	binary.LittleEndian.PutUint32(b, crc32c.Sum(b[4:]))
	return b
}

// readWrite reads the next entry. Its data is stored in buf, which must be large enough for any
// entry.
func readWrite(r io.Reader, buf []byte) (write, error) {
	if _, err := io.ReadFull(r, buf[:headerBytes]); err != nil {
		return write{}, fmt.Errorf("%w: %w", errDamaged, err)
	}

	n, stored := binary.LittleEndian.Uint32(buf[28:]), binary.LittleEndian.Uint32(buf[32:])
	if n > dataBytesMax || stored != 0 && stored != n {
		return write{}, fmt.Errorf("%w: a write of %d bytes has %d", errDamaged, n, stored)
	}

	buf = buf[:headerBytes+stored]
	if _, err := io.ReadFull(r, buf[headerBytes:]); err != nil {
		return write{}, fmt.Errorf("%w: %w", errDamaged, err)
	}
	if got, want := crc32c.Sum(buf[4:]), binary.LittleEndian.Uint32(buf); got != want {
		return write{}, fmt.Errorf("%w: checksum %08x, want %08x", errDamaged, got, want)
	}
	return write{ident.VolumeID{UUID: ident.UUID(buf[4:20])}, int64(binary.LittleEndian.Uint64(buf[20:])), int64(n), buf[headerBytes:]}, nil
}

// patch is a patch file that is being fetched. It is not safe for concurrent use.
type patch struct {
	fs      vfs.FS
	dir     string // holds the file
	file    vfs.File
	size    int64 // of the file
	covered int64 // bytes of volumes that its entries cover

	submitted int64 // bytes of the file whose writeback has begun, so that the final sync is short
}

// add appends a write, if the disk still has space to apply the whole patch. The group keeps both
// the old and the new content until the writes are committed.
func (p *patch) add(w write) error {
	p.covered += w.n
	if free, known := p.fs.Free(p.dir); known && free < p.covered+reservedBytes {
		// The refusal deletes the patch, and the next attempt writes it again.
		const mib = 1 << 20
		neededMiB := (p.size + p.covered + reservedBytes + mib - 1) / mib
		freeMiB := (free + p.size) / mib

		err := fmt.Errorf("%w: the gateway's disk has no space for the revert, which needs at least %d MiB; %d MiB are free",
			api.ErrConflict, neededMiB, freeMiB)
		return api.Advise(err, "make free space for twice the data that differs, plus %d MiB; --dry-run shows how much differs",
			reservedBytes/mib)
	}

	n, err := p.file.WriteAt(w.encode(), p.size)
	p.size += int64(n)

	if unwritten := p.size - p.submitted; unwritten >= dataBytesMax {
		p.file.StartWriteback(p.submitted, unwritten)
		p.submitted = p.size
	}
	return err
}

// readPatch calls do with each write of a patch of size bytes, and with the number of bytes read so
// far.
func readPatch(path string, size int64, do func(w write, read int64) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	r, buf := bufio.NewReaderSize(f, dataBytesMax), make([]byte, headerBytes+dataBytesMax)
	for at := int64(0); at < size; {
		w, err := readWrite(r, buf)
		if err != nil {
			return fmt.Errorf("%s at %d: %w", path, at, err)
		}
		at += int64(headerBytes + len(w.data))
		if err := do(w, at); err != nil {
			return err
		}
	}

	return nil
}
