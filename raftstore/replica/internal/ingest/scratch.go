package ingest

import (
	"crypto/aes"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/crypto/xts"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/journal"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// scratchCheckWrites is the number of writes between two checks of the free space.
const scratchCheckWrites = 1024

// scratchFile is a sparse file of blocks that has no name, and so disappears with the process. If
// the store is encrypted, so is the file, with a key that is only in memory. It is not safe for
// concurrent use.
type scratchFile struct {
	s      *store.Store
	file   vfs.File
	cipher *xts.Cipher // nil: not encrypted
	sealed [leaf.BlockSize]byte
	writes int64
}

func newScratchFile(s *store.Store) (*scratchFile, error) {
	f := &scratchFile{s: s}
	var err error
	if s.Opt.Keys.Encrypting() {
		key := make([]byte, 64)
		_, _ = rand.Read(key) // never fails
		if f.cipher, err = xts.NewCipher(aes.NewCipher, key); err != nil {
			return nil, err
		}
	}

	if err := s.Opt.FS.MkdirAll(s.Path(journal.Dir), 0o700); err != nil {
		return nil, err
	}

	path := s.Path(journal.Dir, "scratch")
	if f.file, err = s.Opt.FS.Create(path, durable.Category); err != nil {
		return nil, err
	}
	if err := s.Opt.FS.Remove(path); err != nil {
		return nil, errors.Join(err, f.file.Close())
	}
	return f, nil
}

// write stores a whole block at a position, counted in blocks. It returns storepack.ErrFull before
// it would take the space that new points need.
func (f *scratchFile) write(position int64, block []byte) error {
	if f.writes%scratchCheckWrites == 0 {
		usage, err := f.s.Opt.FS.GetDiskUsage(f.s.Path())
		wanted := f.s.Opt.ReserveBytes + f.s.Opt.ReserveBytes/2
		if err == nil && usage.TotalBytes > 0 && int64(usage.AvailBytes) < wanted {
			return fmt.Errorf("%w: the assembly needs temporary space, but only %d bytes are free", storepack.ErrFull, usage.AvailBytes)
		}
	}

	f.writes++
	copy(f.sealed[:], block) // WriteAt may change its argument
	if f.cipher != nil {
		f.cipher.Encrypt(f.sealed[:], f.sealed[:], uint64(position))
	}

	_, err := f.file.WriteAt(f.sealed[:], position*leaf.BlockSize)
	return err
}

// read reads a whole block that write has stored.
func (f *scratchFile) read(position int64, block []byte) error {
	if n, err := f.file.ReadAt(block, position*leaf.BlockSize); n < len(block) {
		return fmt.Errorf("reading the scratch file: %v", err) // it must not be taken for the end of a commit's packs
	}
	if f.cipher != nil {
		f.cipher.Decrypt(block, block, uint64(position))
	}
	return nil
}
