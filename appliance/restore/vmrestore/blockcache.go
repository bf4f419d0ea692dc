package vmrestore

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"os"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
)

// blockCache keeps blocks of a disk at their own offsets in a sparse file. The file has no name, so
// a crash frees its space. It is encrypted with a key that is never stored, because the disk may be
// encrypted. Its readers check the hash of each block.
type blockCache struct {
	file *os.File
	key  cipher.Block
}

func newBlockCache(dir string) (*blockCache, error) {
	secret := make([]byte, 32)
	rand.Read(secret)
	key, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}

	file, err := os.CreateTemp(dir, "restore-")
	if err != nil {
		return nil, err
	}

	if err := os.Remove(file.Name()); err != nil {
		file.Close()
		return nil, err
	}

	return &blockCache{file, key}, nil
}

// crypt encrypts or decrypts blocks in place. Zeroes stay as they are, because they stand for a
// hole.
func (c *blockCache) crypt(p []byte, off int64) {
	for block := range slices.Chunk(p, leaf.BlockSize) {
		if !leaf.IsZero(block) {
			var counter [aes.BlockSize]byte
			binary.BigEndian.PutUint64(counter[:], uint64(off))
			cipher.NewCTR(c.key, counter[:]).XORKeyStream(block, block)
		}
		off += leaf.BlockSize
	}
}

// store adds blocks, and destroys p.
func (c *blockCache) store(p []byte, off int64) {
	c.crypt(p, off)
	_, _ = c.file.WriteAt(p, off) // a missing block is fetched again
}

// ReadAt implements blocksync.Reader for offsets at which a block begins.
func (c *blockCache) ReadAt(p []byte, off int64) error {
	n, err := c.file.ReadAt(p, off)
	c.crypt(p[:n], off)
	return err
}

func (c *blockCache) close() { _ = c.file.Close() }
