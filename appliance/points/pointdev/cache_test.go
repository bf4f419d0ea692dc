package pointdev

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/blocksync/pointtest"
)

// distantProvider answers each call after one second of a synctest bubble, whose clock therefore
// counts the sequential calls.
type distantProvider struct{ *pointtest.Provider }

func (p distantProvider) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	time.Sleep(time.Second)
	return p.Provider.Invoke(ctx, method, request, reply)
}

func TestSequentialReadsOverlap(t *testing.T) {
	const step = 128 << 10
	want := make([]byte, 16<<20+512)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want) // never fails
	provider := new(pointtest.Provider)
	info := provider.Commit(map[string][]byte{"v": want})

	// The shared compressors must not be created within a bubble.
	near, _ := At(blocksync.NewProviderClient(provider), info, "v", "1")
	if err := near.ReadAt(make([]byte, step), 0); err != nil {
		t.Fatal(err)
	}

	for name, setUp := range map[string]func(*Device){
		"a command": func(*Device) {},
		"a host":    func(d *Device) { d.AttachHosts(func() string { return "" }) },
		"an export at a node": func(d *Device) {
			source, _ := blocksync.NewSource(distantProvider{provider}, info.Point, info.Volumes[0], nil)
			source.DisableCompression()
			d.UseSource(source)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			d, _ := At(blocksync.NewProviderClient(distantProvider{provider}), info, "v", "1")
			setUp(d)
			defer d.EndReadAhead()

			got, began := make([]byte, len(want)), time.Now()
			for off := 0; off < len(got); off += step {
				if err := d.ReadAt(got[off:min(off+step, len(got))], int64(off)); err != nil {
					t.Fatal(err)
				}
			}

			if calls := time.Since(began) / time.Second; calls > 20 || !bytes.Equal(got, want) {
				t.Errorf("%s: %d reads took %d sequential calls; equal: %t", name, len(want)/step, calls, bytes.Equal(got, want))
			}
		})
	}
}

// The NBD server asks for the extents of each long read.
func TestExtentsOfReadsAreCached(t *testing.T) {
	const step = 192 << 10 // some reads cross the end of a span
	content := make([]byte, 2*spanBytes+step)
	for off := 0; off < len(content); off += 5 * 4096 {
		content[off] = 1
	}
	provider := new(pointtest.Provider)
	info := provider.Commit(map[string][]byte{"v": content})
	exact, _ := At(blocksync.NewProviderClient(provider), info, "v", "1")

	synctest.Test(t, func(t *testing.T) {
		d, _ := At(blocksync.NewProviderClient(distantProvider{provider}), info, "v", "1")
		d.AttachHosts(func() string { return "" })

		began := time.Now()
		for off := int64(0); off < d.Size(); off += step {
			n := min(step, d.Size()-off)
			want, _ := exact.Extents(off, n)
			if got, err := d.Extents(off, n); err != nil || !slices.Equal(got, want) {
				t.Fatalf("extents at %d are %v, want %v; error: %v", off, got, want, err)
			}
		}

		if calls := time.Since(began) / time.Second; calls != 3 {
			t.Errorf("%d calls for three spans", calls)
		}
	})
}
