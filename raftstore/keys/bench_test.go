package keys

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// BenchmarkEncrypt encrypts and decrypts frames of typical sizes.
func BenchmarkEncrypt(b *testing.B) {
	r := openRing(b, vfs.NewMem(), keyFile(b, 1))
	s := encrypter(b, r, newGroup())
	for _, size := range []int{4 << 10, 64 << 10, 1 << 20} {
		text := make([]byte, size)
		var encrypted []byte
		b.Run(fmt.Sprintf("seal/%d", size), func(b *testing.B) {
			b.ReportAllocs()
			b.SetBytes(int64(size))
			for b.Loop() {
				encrypted = s.Encrypt(encrypted[:0], text, []byte("store frame 1"))
			}
		})

		b.Run(fmt.Sprintf("open/%d", size), func(b *testing.B) {
			b.ReportAllocs()
			b.SetBytes(int64(size))
			for b.Loop() {
				if _, err := r.Open(encrypted, []byte("store frame 1")); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
