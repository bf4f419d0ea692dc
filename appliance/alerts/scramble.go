package alerts

import (
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
)

// How a rise is told from what a volume always does.
const (
	riseWindow   = 5 * time.Minute
	riseFraction = 0.3 // of what was changed in the window
	riseTimes    = 4   // the most that an earlier window of the last day had
	riseDays     = 24 * time.Hour
)

// Sample is what a volume had come to when one of its points was committed.
type Sample struct {
	At        time.Time
	Point     uint64 // end of the newest committed point
	Scrambled uint64 // bytes of content that could be compressed and was overwritten by what can not, since the start
	Changed   uint64 // bytes that changed in all, since the start
}

// Rise is what was scrambled of a volume within a window.
type Rise struct {
	Scrambled uint64 // bytes
	Changed   uint64 // bytes
	Usual     uint64 // the most of an earlier window, bytes
	Before    Sample // the last one before it began
}

// sudden reports whether it is much of what is written, and much more than ever.
func (r Rise) sudden() bool {
	return float64(r.Scrambled) >= riseFraction*float64(r.Changed) && r.Scrambled >= riseTimes*r.Usual
}

// bytes is the value that the rule looks at.
func (r Rise) bytes() float64 {
	if !r.sudden() {
		return 0
	}
	return float64(r.Scrambled)
}

func (r Rise) text(volume string) string {
	return fmt.Sprintf("volume %s: %s of readable content were overwritten by content that nothing compresses within %v, %s is usual at most; "+
		"it may be encryption by malware. The last point before it is %s@%d of %s", volume, humanize.IBytes(r.Scrambled), riseWindow,
		humanize.IBytes(r.Usual), volume, r.Before.Point, r.Before.At.Local().Format(time.DateTime))
}

func (r Rise) action(volume string) string {
	return fmt.Sprintf("look at what writes to it; weir snapshot diff %s@%d %s names the files; weir snapshot serve %s@%d pins the point and shows it",
		volume, r.Before.Point, volume, volume, r.Before.Point)
}

// History keeps the samples of one volume. It belongs to one goroutine.
type History struct {
	recent []Sample // of riseWindow and the one before, oldest first
	usual  []peak   // the most of each past window
}

type peak struct {
	at    time.Time
	bytes uint64
}

// Add takes the next sample, and returns what rose within the window that it ends. Samples that tell nothing new are
// left out, but for their time.
func (h *History) Add(s Sample) Rise {
	if n := len(h.recent); n > 0 && s.Scrambled < h.recent[n-1].Scrambled {
		h.recent, h.usual = nil, nil // it counts anew
	}
	h.recent = append(h.recent, s)
	for len(h.recent) > 1 && s.At.Sub(h.recent[1].At) >= riseWindow {
		gone := h.recent[0]
		h.recent = h.recent[1:]
		h.remember(s.At, h.recent[0].At, h.recent[0].Scrambled-gone.Scrambled)
	}
	first := h.recent[0]
	r := Rise{Scrambled: s.Scrambled - first.Scrambled, Changed: s.Changed - first.Changed, Usual: h.most(), Before: first}
	for _, x := range h.recent {
		if x.Scrambled != first.Scrambled {
			break
		}
		r.Before = x
	}
	return r
}

// remember adds bytes to the window of the past that at lies in.
func (h *History) remember(now, at time.Time, bytes uint64) {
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

func (h *History) most() (most uint64) {
	for _, p := range h.usual {
		most = max(most, p.bytes)
	}
	return most
}
