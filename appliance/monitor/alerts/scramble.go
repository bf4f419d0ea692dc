package alerts

import (
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// Thresholds that distinguish a sudden rise in scrambled data from a volume's normal behavior.
const (
	riseWindow   = 5 * time.Minute
	riseFraction = 0.3 // minimum scrambled fraction of the bytes changed in the window
	riseTimes    = 4   // minimum multiple of the highest earlier window of the last day
	riseDays     = 24 * time.Hour
)

// Sample holds the cumulative counters of a volume when one of its recovery points was committed.
type Sample struct {
	At        time.Time
	Point     uint64 // end of the newest committed point
	Scrambled uint64 // bytes of compressible content overwritten with incompressible content, since the start
	Changed   uint64 // total bytes changed since the start
}

// Rise is the amount of a volume's data that was scrambled within one window.
type Rise struct {
	Scrambled uint64 // bytes
	Changed   uint64 // bytes
	Usual     uint64 // maximum of the earlier windows, in bytes
	Before    Sample // the last sample before the rise began
}

// isSpike reports whether the scrambled bytes are a large part of all changes and far above the
// usual maximum.
func (r Rise) isSpike() bool {
	return float64(r.Scrambled) >= riseFraction*float64(r.Changed) && r.Scrambled >= riseTimes*r.Usual
}

// bytes returns the value for api.RuleScrambled: the scrambled bytes if the rise is sudden, and
// otherwise 0.
func (r Rise) bytes() float64 {
	if !r.isSpike() {
		return 0
	}
	return float64(r.Scrambled)
}

func (r Rise) text(volume string) string {
	return fmt.Sprintf("volume %s may be under attack by ransomware: %s of compressible data was overwritten with incompressible data within %v, "+
		"and at most %s is usual. The last recovery point before that is %s@%d, taken %s", volume, humanize.IBytes(r.Scrambled), riseWindow,
		humanize.IBytes(r.Usual), volume, r.Before.Point, api.TimeText(r.Before.At))
}

func (r Rise) action(volume string) string {
	point := fmt.Sprintf("%s@%d", volume, r.Before.Point)
	return api.Steps(api.Step("find out what is writing to the volume; to list the changed files", shell.Join("weir", "snapshot", "diff", point, volume)),
		api.Step("to keep that point and inspect it", "weir snapshot serve "+shell.Word(point)))
}

// History keeps the samples of one volume. It is not safe for concurrent use.
type History struct {
	recent []Sample // the samples within riseWindow and one before it, oldest first
	usual  []peak   // scrambled bytes of each past window
}

type peak struct {
	at    time.Time
	bytes uint64
}

// Add records a sample and returns the rise within the window that ends with it. Samples without
// newly scrambled bytes at the start of the window only advance Rise.Before.
func (h *History) Add(s Sample) Rise {
	if n := len(h.recent); n > 0 && s.Scrambled < h.recent[n-1].Scrambled {
		h.recent, h.usual = nil, nil // the counters were reset
	}

	h.recent = append(h.recent, s)
	for len(h.recent) > 1 && s.At.Sub(h.recent[1].At) >= riseWindow {
		gone := h.recent[0]
		h.recent = h.recent[1:]
		h.addPast(s.At, h.recent[0].At, h.recent[0].Scrambled-gone.Scrambled)
	}

	first := h.recent[0]
	r := Rise{
		Scrambled: s.Scrambled - first.Scrambled,
		Changed:   s.Changed - first.Changed,
		Usual:     h.maxPast(),
		Before:    first,
	}

	for _, x := range h.recent {
		if x.Scrambled != first.Scrambled {
			break
		}
		r.Before = x
	}

	return r
}

// addPast adds bytes to the past window that contains at, and drops windows older than riseDays.
func (h *History) addPast(now, at time.Time, bytes uint64) {
	start := at.Truncate(riseWindow)
	if n := len(h.usual); n > 0 && h.usual[n-1].at.Equal(start) {
		h.usual[n-1].bytes += bytes
	} else {
		h.usual = append(h.usual, peak{start, bytes})
	}
	for len(h.usual) > 0 && now.Sub(h.usual[0].at) > riseDays {
		h.usual = h.usual[1:]
	}
}

func (h *History) maxPast() (most uint64) {
	for _, p := range h.usual {
		most = max(most, p.bytes)
	}
	return most
}
