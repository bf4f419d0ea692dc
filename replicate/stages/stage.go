package stages

import "time"

// Stage is what replication is doing.
type Stage uint8

// The stages, in the order in which an epoch goes through them.
const (
	Connecting   Stage = iota // there is no session with a provider
	Idle                      // waits for the next epoch
	Packaging                 // reads, compares and encodes
	Log                       // makes what it is about to do, or what came of it, durable on the gateway
	Sending                   // waits for the provider; Divide turns it into the next three
	Link                      // bytes are on their way, or wait for it
	ProviderDisk              // a provider's disk makes them durable
	Quorum                    // other providers do, or agree
	count
)

// All lists the stages, Sending left out: it stands for the three after it.
var All = []Stage{Connecting, Idle, Packaging, Log, Link, ProviderDisk, Quorum}

var names = [count]string{"connecting", "idle", "packaging", "gateway_disk", "sending", "link", "provider_disk", "quorum"}

// String returns the name that metrics and the API use.
func (s Stage) String() string {
	if s >= count {
		return "unknown"
	}
	return names[s]
}

// Times is a time for each stage.
type Times [count]time.Duration

// Add adds o to t.
func (t *Times) Add(o *Times) {
	for i := range t {
		t[i] += o[i]
	}
}

// Sum is the time of all stages.
func (t *Times) Sum() time.Duration {
	var n time.Duration
	for _, d := range t {
		n += d
	}
	return n
}

// Busy is the time of the stages in which an epoch is on its way.
func (t *Times) Busy() time.Duration { return t.Sum() - t[Connecting] - t[Idle] }

// Spent is what the provider said to have done with the time of answers that took Wall together.
type Spent struct {
	Wall, Disk, Quorum time.Duration
}

// divide gives the time of Sending to the stages that it was waited for. Without an answer it goes to the link.
func (t *Times) divide(s Spent) {
	all := t[Sending]
	t[Sending] = 0
	wall := max(s.Wall, s.Disk+s.Quorum)
	if wall <= 0 {
		t[Link] += all
		return
	}
	share := func(d time.Duration) time.Duration { return time.Duration(float64(all) * float64(d) / float64(wall)) }
	disk, quorum := share(s.Disk), share(s.Quorum)
	t[ProviderDisk] += disk
	t[Quorum] += quorum
	t[Link] += all - disk - quorum
}
