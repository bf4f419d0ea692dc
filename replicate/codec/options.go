package codec

import (
	"log/slog"
	"math"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/weirstor/weir/classify/engine"
)

// Sensitivity is the amount of effort that the encoder spends on making data smaller.
type Sensitivity = engine.Sensitivity

// The sensitivities.
const (
	Balanced = engine.Balanced
	Fast     = engine.Fast
	Thorough = engine.Thorough
)

// Options configure an Encoder. The zero value is valid.
type Options struct {
	Sensitivity Sensitivity   // default for volumes that do not set their own
	Model       *engine.Model // chooses searches and compressors; nil: the embedded model
	// Recorder, if not nil, receives a sample of each decision. Sampling tries every possible
	// answer, which multiplies the CPU time of packaging.
	Recorder engine.Recorder
	// TryAll ignores the model and picks the answer with the fewest bytes, regardless of CPU time.
	// It is the baseline for evaluating a model.
	TryAll bool
	// AlwaysBulk acts as if Effort.Bulk were set for every epoch. Tests use it to get bulk packs
	// without a burst.
	AlwaysBulk bool
	// SmallPacks is called at the start of each epoch with the bytes to encode. If it returns true,
	// wire packs are kept small, so that a broken upload loses little. It may be nil.
	SmallPacks func(bytes int64) bool
	// IndexBytes limits the memory of the index, which grows with the indexed content. If it is 0,
	// the limit is 32 MiB plus a thousandth of the volumes' size, but at most an eighth of the
	// memory that the process may use. A negative value disables the index.
	IndexBytes int64
	// WarmBytes is the amount of old content that is indexed with each epoch, until all of it is
	// indexed. 0 means 32 MiB, and a negative value means none.
	WarmBytes int64
	Crew      WorkerPool   // encodes the pieces of an epoch; nil: sequentially
	Logger    *slog.Logger // nil: none
}

const (
	defaultIndexBytes = 32 << 20
	defaultIndexShare = 1024 // divisor of the volumes' size
	defaultWarmBytes  = 32 << 20
	machineShare      = 8 // divisor of the process's memory limit
)

// machineBytes returns the memory that the process may use: the smaller of the machine's memory and
// the cgroup limit.
var machineBytes = sync.OnceValue(func() int64 {
	system, err := memlimit.FromSystem()
	if err != nil || system == 0 {
		system = 4 << 30 // a safe assumption for a current machine
	}
	if group, err := memlimit.FromCgroup(); err == nil {
		system = min(system, group)
	}
	return int64(min(system, math.MaxInt64))
})

func (o *Options) setDefaults() {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Crew == nil {
		o.Crew = Goroutines(1)
	}
	if o.Model == nil {
		o.Model = engine.Shipped()
	}
	if o.WarmBytes == 0 {
		o.WarmBytes = defaultWarmBytes
	}
}

// indexBytes returns the memory limit of the index for volumes with a total size of volumeBytes.
func (o *Options) indexBytes(volumeBytes int64) int64 {
	if o.IndexBytes > 0 {
		return o.IndexBytes
	}
	return min(volumeBytes/defaultIndexShare+defaultIndexBytes, DefaultMemory())
}

// DefaultMemory returns the default memory limit for packaging, in bytes.
func DefaultMemory() int64 { return machineBytes() / machineShare }
