package codec

import (
	"log/slog"
	"math"
	"sync"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/weirstor/weir/classify/engine"
)

// Sensitivity is how hard the encoder looks for fewer bytes.
type Sensitivity = engine.Sensitivity

// The sensitivities.
const (
	Balanced = engine.Balanced
	Fast     = engine.Fast
	Thorough = engine.Thorough
)

// Options of an Encoder. The zero Options are sound.
type Options struct {
	Sensitivity Sensitivity   // of volumes that do not say their own
	Model       *engine.Model // what decides; nil: the shipped one
	// Recorder, if not nil, gets a sample of each decision, for which all answers are tried: that takes many times the
	// work of packaging.
	Recorder engine.Recorder
	// TryAll takes the answer with the fewest bytes instead of the model's, whatever the work: the measure of a model.
	TryAll bool
	// IndexBytes bounds the memory of the index of earlier content, which grows with that. 0: a thousandth of the volumes' size
	// plus 32 MiB, but at most an eighth of the memory that the process may use; negative: no index.
	IndexBytes int64
	// WarmBytes is how much old content the index learns with each epoch until it has seen all. 0: 32 MiB; negative:
	// none.
	WarmBytes int64
	Crew      Crew         // encodes the pieces of an epoch; nil: one after the other
	Logger    *slog.Logger // nil: none
}

const (
	defaultIndexBytes = 32 << 20
	defaultIndexShare = 1024 // of the volumes' size
	defaultWarmBytes  = 32 << 20
	machineShare      = 8 // one part of so many of the memory
)

// machineBytes is how much memory the process may use, by the machine and by the limits of its control groups.
var machineBytes = sync.OnceValue(func() int64 {
	system, err := memlimit.FromSystem()
	if err != nil || system == 0 {
		system = 4 << 30 // what a machine of today has at least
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

// indexBytes is the memory bound for volumes of so many bytes together.
func (o *Options) indexBytes(volumeBytes int64) int64 {
	if o.IndexBytes > 0 {
		return o.IndexBytes
	}
	return min(volumeBytes/defaultIndexShare+defaultIndexBytes, DefaultMemory())
}

// DefaultMemory is what packaging may take unless it is told otherwise, bytes.
func DefaultMemory() int64 { return machineBytes() / machineShare }
