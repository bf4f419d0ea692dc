package stages

import "time"

// Stage is a step of replication.
type Stage uint8

// The stages, in the order in which an epoch goes through them.
const (
	Connecting   Stage = iota // there is no session with a provider
	Idle                      // waits for the next epoch
	Packaging                 // reads, compares and encodes
	Log                       // durably records the intent to commit, or the outcome, on the gateway
	Sending                   // waits for the provider; Apportion splits this time among the next three
	Link                      // data is in transit or queued for the link
	ProviderDisk              // a node's disk makes the data durable
	Quorum                    // other nodes store the data or reach consensus
	count
)

// All lists the stages except Sending, whose time is split among the three stages after it.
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

// Busy returns the time of all stages except Connecting and Idle.
func (t *Times) Busy() time.Duration { return t.Sum() - t[Connecting] - t[Idle] }

// CallTimes holds the total duration (Wall) of some calls, and the parts of it that the provider
// attributed to its disk and its quorum.
type CallTimes struct {
	Wall, Disk, Quorum time.Duration
}

// divide splits the Sending time among Link, ProviderDisk and Quorum in the proportions of s. If s
// is empty, all of it goes to Link.
func (t *Times) divide(s CallTimes) {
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
