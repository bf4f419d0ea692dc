package vm

import (
	"math/rand/v2"
	"os"

	"github.com/weirstor/weir/intercept/leaf"
)

// allocated estimates the bytes of data in the image. The size of its file says nothing if it is
// preallocated or holds snapshots.
func (i imageInfo) allocated() int64 {
	if len(i.Snapshots) > 0 || i.OnDisk >= i.Size {
		return 0
	}
	metadata := i.Size/1024 + 16*clusterBytes
	return max(i.OnDisk-metadata, 0)
}

// allocated estimates the space that the copy needs. It errs towards too little, because too much
// would refuse a copy that fits.
func (inv inventory) allocated() (n int64) {
	for _, d := range inv.Disks {
		if d.Allocated > 0 {
			n += min(d.Allocated, sampleData(d.Image))
		}
	}
	return n
}

// sampleData estimates the bytes of a file that are not in blocks of zeroes, which need no space in
// the copy. It returns 0 if the file cannot be read.
func sampleData(path string) (n int64) {
	const samples = 256
	f, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer f.Close()

	st, err := f.Stat()
	if err != nil || st.Size() < samples*leaf.BlockSize {
		return 0
	}

	stride, block := st.Size()/leaf.BlockSize/samples, make([]byte, leaf.BlockSize)
	for i := range int64(samples) {
		if _, err := f.ReadAt(block, (i*stride+rand.Int64N(stride))*leaf.BlockSize); err == nil && !leaf.IsZero(block) {
			n += stride * leaf.BlockSize
		}
	}

	return n - n/8 // for the error of the sample
}
