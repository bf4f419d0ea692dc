package pointdev

import (
	"context"
	"slices"

	"github.com/weirstor/weir/target"
)

// A sample has one read in each of sampleParts equal parts of a volume, and so covers all of a
// small one.
const (
	sampleParts = 256
	sampleBytes = 1 << 20
)

// ReadSample reads the first data in each part of the volume, and returns the number of bytes read.
// The node checks what it reads.
func (d *Device) ReadSample(ctx context.Context) (read int64, _ error) {
	buf := make([]byte, sampleBytes)
	stride := ((d.size-1)/(sampleParts*sampleBytes) + 1) * sampleBytes
	for part := int64(0); part < d.size; part += stride {
		end := min(part+stride, d.size)
		extents, err := d.Extents(part, end-part)
		if err != nil {
			return read, err
		}

		if i := slices.IndexFunc(extents, func(e target.Extent) bool { return e.Kind == target.Data }); i >= 0 {
			off := extents[i].Off
			n := min(sampleBytes, end-off)
			if err := d.read(ctx, buf[:n], off); err != nil {
				return read, err
			}
			read += n
		}
	}

	return read, nil
}
