package ingest

import (
	"crypto/aes"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/crypto/xts"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/replica/internal/journal"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// scratchCheckWrites is the number of writes between two checks of the free space.
const scratchCheckWrites = 1024

// scratchFile is a sparse file of blocks that has no name, and so disappears with the process. If
// the store is encrypted, so is the file, with a key that is only in memory. It is not safe for
// concurrent use.
type scratchFile struct {
	journal *journal.Journal
	file    vfs.File
	cipher  *xts.Cipher // nil: not encrypted
	sealed  [leaf.BlockSize]byte
	writes  int64
	used    roaring64.Bitmap // the positions that take space
}

func newScratchFile(s *store.Store, j *journal.Journal) (*scratchFile, error) {
	f := &scratchFile{journal: j}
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
// it would take the space that the journals or new points need.
func (f *scratchFile) write(position int64, block []byte) error {
	if f.writes%scratchCheckWrites == 0 {
		if err := f.journal.CheckAssemblySpace(scratchCheckWrites * leaf.BlockSize); err != nil {
			return err
		}
	}
	if f.used.CheckedAdd(uint64(position)) {
		f.journal.CountScratch(leaf.BlockSize)
	}

	f.writes++
	copy(f.sealed[:], block) // WriteAt may change its argument
	if f.cipher != nil {
		f.cipher.Encrypt(f.sealed[:], f.sealed[:], uint64(position))
	}

	_, err := f.file.WriteAt(f.sealed[:], position*leaf.BlockSize)
	return err
}

// close frees the file's space.
func (f *scratchFile) close() error {
	defer f.journal.CountScratch(-int64(f.used.GetCardinality()) * leaf.BlockSize)
	return f.file.Close()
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
