package replicate

import (
	"maps"
	"sync"
	"time"

	"github.com/weirstor/weir/classify/trace"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec"
)

// liveSettings holds the packager settings that an operator can change at run time.
type liveSettings struct {
	mu          sync.Mutex
	sensitivity map[ident.VolumeID]codec.Sensitivity
	trace       *trace.Writer
}

// SetSensitivity sets the packaging effort for the volumes in m, starting with the next epoch.
// Other volumes use the sensitivity in Options.Codec. It is safe for concurrent use.
func (s *Shipper) SetSensitivity(m map[ident.VolumeID]codec.Sensitivity) {
	s.settings.mu.Lock()
	defer s.settings.mu.Unlock()
	s.settings.sensitivity = maps.Clone(m)
}

// Trace records the packaging decisions of the following epochs in w, or stops tracing if w is nil.
// Tracing tries every possible answer, which multiplies the CPU time of packaging. Trace is safe
// for concurrent use. An epoch that is being packaged when Trace returns may still use the previous
// Writer.
func (s *Shipper) Trace(w *trace.Writer) {
	s.settings.mu.Lock()
	defer s.settings.mu.Unlock()
	s.settings.trace = w
}

// Decisions returns up to limit recent packaging decisions for chunks of volume v in [off, off+n),
// newest first. It is safe for concurrent use.
func (s *Shipper) Decisions(v ident.VolumeID, off, n int64, limit int) []codec.Decision {
	return s.packager.encoder.Decisions(v, off, n, limit)
}

// ChunkCosts returns the cost of the data chunks of volume v, by address, over the epochs that this
// Shipper has committed. rest is the total for the chunks that are not listed individually. It is
// safe for concurrent use.
func (s *Shipper) ChunkCosts(v ident.VolumeID) (list []codec.ChunkCost, rest codec.ChunkCost) {
	return s.packager.encoder.ChunkCosts(v)
}

// Since returns the time at which the Shipper was created and ChunkCosts began to count.
func (s *Shipper) Since() time.Time { return s.began }

// current returns the settings for one epoch.
func (s *liveSettings) current() (map[ident.VolumeID]codec.Sensitivity, *trace.Writer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sensitivity, s.trace
}
