package codec

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// Two volumes that are larger than the cache are read at random, and change between two jobs.
func TestBlockCacheReturnsTheContent(t *testing.T) {
	const size = cachedBlocks * blockSize
	rnd, content := rand.New(rand.NewPCG(5, 6)), make(memView, size+4)
	fill(rnd, content)

	var cache blockCache
	buf := make([]byte, cachedReadMax+blockSize)
	for job := range 2 {
		cache.reset()
		for range 5000 {
			change, p := rnd.IntN(2), buf[:rnd.IntN(len(buf))]
			volume, off := content[2*job+change:], rnd.IntN(size-len(p))
			if err := cache.view(change, volume).ReadAt(p, int64(off)); err != nil || !bytes.Equal(p, volume[off:][:len(p)]) {
				t.Fatalf("job %d: %d bytes at %d of volume %d are wrong; error: %v", job, len(p), off, change, err)
			}
		}
	}
}
