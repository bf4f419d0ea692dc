package mirror

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"github.com/weirstor/weir/intercept/vfs"
)

const (
	blockBytes = 4096 // the unit in which the two copies are compared
	hashBytes  = 16
	chunkBytes = payloadMax // the amount that one request compares
)

// zeroes is never written to.
var zeroes [payloadMax]byte

var chunkPool = sync.Pool{New: func() any { return new([chunkBytes]byte) }}

// isZero reports whether p, of at most payloadMax bytes, holds only zeroes.
func isZero(p []byte) bool { return bytes.Equal(p, zeroes[:len(p)]) }

// trimZeroes returns p without most of the zeroes at its end.
func trimZeroes(p []byte) []byte {
	for _, step := range [...]int{blockBytes, 64} {
		for len(p) > 0 && isZero(p[max(0, len(p)-step):]) {
			p = p[:max(0, len(p)-step)]
		}
	}
	return p
}

// readPadded fills p from offset off of f, with zeroes beyond the end of the file. It returns the
// number of bytes that the file had.
func readPadded(f io.ReaderAt, p []byte, off int64) (int, error) {
	n, err := f.ReadAt(p, off)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	clear(p[n:])
	return n, nil
}

// blockHash stores the hash of a block in dst, which has hashBytes. It is safe for concurrent use.
type blockHash func(dst, block []byte)

// newBlockHash returns the hash function of a link. Hosts choose the content of the blocks, so the
// function has a key, which they cannot learn. GMAC with a constant nonce is safe here, because its
// tags go only to the partner, which has the key anyway.
func newBlockHash(linkID uint64) (blockHash, error) {
	key, err := aes.NewCipher(binary.LittleEndian.AppendUint64([]byte(magic), linkID))
	if err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCM(key)
	if err != nil {
		return nil, err
	}

	nonce := make([]byte, gcm.NonceSize())
	return func(dst, block []byte) { gcm.Seal(dst[:0], nonce, nil, block) }, nil
}

// blocks returns the hashes of the blocks in a range of f. n is a multiple of blockBytes, and at
// most chunkBytes.
func (hash blockHash) blocks(f io.ReaderAt, off, n int64) ([]byte, error) {
	buf := chunkPool.Get().(*[chunkBytes]byte)
	defer chunkPool.Put(buf)

	if _, err := readPadded(f, buf[:n], off); err != nil {
		return nil, err
	}

	hashes := make([]byte, n/blockBytes*hashBytes)
	for i := range n / blockBytes {
		if block := buf[i*blockBytes:][:blockBytes]; !isZero(block) {
			hash(hashes[i*hashBytes:][:hashBytes], block)
		}
	}

	return hashes, nil
}

// span is the range [off, end) of a file, in bytes.
type span struct{ off, end int64 }

// differing returns the ranges in which two lists of hashes differ. Both lists begin with the block
// at off.
func differing(a, b []byte, off int64) []span {
	var spans []span
	for i := 0; i < len(a); i, off = i+hashBytes, off+blockBytes {
		switch last := len(spans) - 1; {
		case bytes.Equal(a[i:i+hashBytes], b[i:i+hashBytes]):
		case last >= 0 && spans[last].end == off:
			spans[last].end += blockBytes
		default:
			spans = append(spans, span{off, off + blockBytes})
		}
	}
	return spans
}

// nextData returns the first offset at or after off that may hold data, or none if there is no such
// offset.
func nextData(f vfs.File, off, none int64) (int64, error) {
	at, err := f.NextData(off)
	if errors.Is(err, io.EOF) {
		return none, nil
	}
	return at, err
}

func alignDown(n int64) int64 { return n / blockBytes * blockBytes }

func alignUp(n int64) int64 { return alignDown(n + blockBytes - 1) }
