package vm

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/target/nbd/client"
)

// imageIdle is the time without a read after which an image is closed.
const imageIdle = time.Second

var errNoImage = errors.New("the disk is not an image that the gateway can read")

// ReadDisk implements protect.DiskReader.
func (s *Source) ReadDisk(disk string, p []byte, off int64) error { return s.images.read(disk, p, off) }

// imageReader reads the images of a VM without a lock and without a backup, so it obstructs neither
// the VM nor its administrator. What it reads from a running VM may be outdated or torn. It is safe
// for concurrent use, and the zero value has no disks.
type imageReader struct {
	mu    sync.Mutex
	disks []disk
	open  map[string]*openImage // by disk
}

// openImage is a connection to qemu-nbd. After a failure it stays in place until the next round, so
// that the attempt is not repeated.
type openImage struct {
	ready  chan struct{} // closed once client or err is set
	client *client.Client
	err    error
	idle   *time.Timer
}

// setDisks makes later reads open the images again, because qemu-nbd caches their metadata.
func (r *imageReader) setDisks(disks []disk) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.disks, r.open = disks, make(map[string]*openImage)
}

func (r *imageReader) read(name string, p []byte, off int64) error {
	image := r.use(name)
	if image == nil {
		return errNoImage
	}
	if <-image.ready; image.err != nil {
		return image.err
	}
	image.idle.Reset(stepTimeout)
	defer image.idle.Reset(imageIdle)
	return image.client.ReadAt(p, off)
}

func (r *imageReader) use(name string) *openImage {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.IndexFunc(r.disks, func(d disk) bool {
		return d.Name == name && d.Opaque == "" && filepath.IsAbs(d.Image) && slices.Contains(readableFormats, d.Format)
	})
	if i >= 0 && r.open[name] == nil {
		ctx, cancel := context.WithCancel(context.Background())
		r.open[name] = &openImage{ready: make(chan struct{}), idle: time.AfterFunc(stepTimeout, cancel)}
		go r.serve(ctx, r.disks[i], r.open[name])
	}
	return r.open[name]
}

// serve keeps an image open until ctx ends.
func (r *imageReader) serve(ctx context.Context, d disk, image *openImage) {
	err := serveImage(ctx, d, func(at client.Place) error {
		c, err := client.Open(ctx, at)
		if err != nil {
			return err
		}
		defer c.Close()

		image.client = c
		close(image.ready)
		<-ctx.Done()
		r.mu.Lock()
		defer r.mu.Unlock()

		if r.open[d.Name] == image {
			delete(r.open, d.Name)
		}
		return nil
	})
	if err != nil {
		image.err = err
		close(image.ready)
	}
}
