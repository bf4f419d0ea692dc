package main

import (
	"context"
	"encoding/binary"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/appliance/protect/server/tracker"
	"github.com/weirstor/weir/target/nbd/client"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

// aligned returns a buffer for O_DIRECT.
func aligned(n int) []byte {
	return must(syscall.Mmap(-1, 0, n, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANON))
}

func copyDisk(device, uri string) {
	const piece, workers = 1 << 20, 8
	from := must(os.OpenFile(device, os.O_RDONLY|syscall.O_DIRECT, 0))
	to := must(client.Open(context.Background(), must(client.ParseURI(uri))))
	var g errgroup.Group
	for w := range int64(workers) {
		g.Go(func() (err error) {
			for p, off := aligned(piece), w*piece; off < to.Size && err == nil; off += workers * piece {
				if _, err = from.ReadAt(p, off); err == nil {
					err = to.WriteAt(p, off, false)
				}
			}
			return err
		})
	}

	must(0, g.Wait())
	must(0, to.Flush())
	must(0, to.Close())
}

func scatter(device string, seed uint64) {
	const block, blocks = 4096, 32 << 20 / 4096
	f, p, rng := must(os.OpenFile(device, os.O_WRONLY|syscall.O_DIRECT, 0)), aligned(block), rand.New(rand.NewPCG(seed, 2))
	for range 200 {
		for i := 0; i < block; i += 8 {
			binary.LittleEndian.PutUint64(p[i:], rng.Uint64()&0x0f0f0f0f0f0f0f0f) // it compresses to about half
		}
		must(f.WriteAt(p, rng.Int64N(blocks)*block))
	}
	must(0, f.Sync())
}

func adopt(round uint64, size, sequence int64) {
	t, why := tracker.Resume("/sys/fs/bpf/weir-protect", []tracker.Disk{{Size: size, Sequences: []int64{sequence}}})
	if t == nil {
		log.Fatal(why)
	}
	t.Marks.Offer(round)
	t.Marks.Confirm(round)
}

func main() {
	switch a := os.Args[1:]; {
	case len(a) == 3 && a[0] == "copy":
		copyDisk(a[1], a[2])
	case len(a) == 3 && a[0] == "scatter":
		scatter(a[1], must(strconv.ParseUint(a[2], 10, 64)))
	case len(a) == 4 && a[0] == "adopt":
		adopt(must(strconv.ParseUint(a[1], 16, 64)), must(strconv.ParseInt(a[2], 10, 64)), must(strconv.ParseInt(a[3], 10, 64)))
	default:
		log.Fatal("usage: measure copy DEVICE URI | scatter DEVICE SEED | adopt ROUND SIZE DISKSEQ")
	}
}
