package inspect

import (
	"math"

	"github.com/weirstor/weir/classify/trace"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/codec"
)

const (
	sampleBytes      = 64 << 10
	samplesPerVolume = 256
	cellsMax         = 1 << 16 // parts of a volume that are checked for holes
)

// addFirstCopy adds an estimate of the volume's content to c. It samples the parts that are not
// known to be holes.
func addFirstCopy(c *trace.FirstCopy, v *intercept.Volume) {
	size := v.Size()
	samplesPerCell := size/(cellsMax*sampleBytes) + 1
	cellBytes := samplesPerCell * sampleBytes
	var cells []int64 // offsets
	for off := v.DataFrom(0, size); off < size; {
		cell := off / cellBytes * cellBytes
		cells = append(cells, cell)
		if cell+cellBytes >= size {
			break
		}
		off = v.DataFrom(cell+cellBytes, size)
	}

	places := int64(len(cells)) * samplesPerCell
	samples := min(places, samplesPerVolume)
	weight := float64(places) / float64(max(samples, 1))
	buf := make([]byte, sampleBytes)
	for i := range samples {
		_, jitter := math.Modf(float64(i+1) * math.Phi) // a fixed distance could coincide with that of a file system's metadata
		place := min(int64((float64(i)+jitter)*weight), places-1)
		off := cells[place/samplesPerCell] + place%samplesPerCell*sampleBytes
		if off >= size {
			continue
		}

		p := buf[:min(sampleBytes, size-off)]
		data, wire := int64(len(p)), int64(len(p)) // content that cannot be read counts in full
		if v.Inspect(p, off) == nil {
			data, wire = codec.PriceNew(p)
		}

		c.Data += int64(float64(data) * weight)
		c.Wire += int64(float64(wire) * weight)
	}
}
