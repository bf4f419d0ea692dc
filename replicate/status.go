package replicate

import (
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
)

// State is the replication state of a Shipper.
type State string

const (
	Connecting State = "connecting" // no session yet, or the last one broke; retries automatically
	Following  State = "following"  // session open: epochs are shipped as they are sealed
	Blocked    State = "blocked"    // waiting for an operator; see Status.Reason
	Fenced     State = "fenced"     // another gateway has taken over; writes are refused
	Stopped    State = "stopped"    // Run has returned
)

// Status describes a Shipper at one moment.
type Status struct {
	State      State           `json:"state"`
	Reason     string          `json:"reason,omitempty"` // explanation when State is not Following
	Refused    error           `json:"-"`                // why the provider accepts no points; see Shipper.refused
	Damage     error           `json:"-"`                // damage to the gateway's only copy of pending data, which prevents packaging
	Cluster    ident.ClusterID `json:"cluster"`
	Term       uint64          `json:"term"`
	Head       ident.Point     `json:"head"`
	HeadNumber uint64          `json:"head_number"` // for display; 0 until the first commit of this process
	HeadSealed time.Time       `json:"head_sealed"` // when the head's epoch was sealed
	Commits    uint64          `json:"commits"`     // by this process
	PackBytes  uint64          `json:"pack_bytes"`  // of these commits, without the deduplicated blocks
	DataBytes  uint64          `json:"data_bytes"`  // of these commits; see committedData

	// ResentBytes is what this process has sent in vain; see resendMeter.
	ResentBytes uint64 `json:"resent_bytes"`

	// ConversionWaits is why the conversion to keyed leaves does not continue at present, or nil.
	ConversionWaits error `json:"-"`

	WentBack  *Rollback `json:"went_back,omitempty"` // the last rollback of the cluster that this process saw
	Remaining *Head     `json:"-"`                   // the cluster's head from a rollback until the next commit; otherwise nil

	// Volumes holds each volume's statistics by class, summed over the commits of this process.
	Volumes map[ident.VolumeID]codec.ClassCounts `json:"volumes"`
	// Encodings is the same by class and encoding.
	Encodings map[ident.VolumeID]codec.EncodingCounts `json:"-"`
	// Scrambled estimates, for each volume, the bytes of compressible data that were overwritten
	// with incompressible data.
	Scrambled map[ident.VolumeID]uint64 `json:"-"`
}

// Rollback records that the cluster lost points because it was rolled back to an earlier state.
type Rollback struct {
	At        time.Time   `json:"at"`
	Head      ident.Point `json:"head"`      // the cluster's head after the rollback
	Committed ident.Point `json:"committed"` // the newest point that the cluster had acknowledged before
}

func (s *Status) addEncodings(of map[ident.VolumeID]codec.EncodingCounts) {
	for v, n := range of {
		sum := s.Encodings[v]
		sum.Add(&n)
		s.Encodings[v] = sum
	}
}

func (s *Status) addScrambled(of map[ident.VolumeID]uint64) {
	for v, n := range of {
		s.Scrambled[v] += n
	}
}

func (s *Status) add(c *chain.Commit, number uint64, deduplicated int64) {
	s.Head, s.HeadNumber = c.Point(), number
	s.HeadSealed = time.Unix(0, c.Time)
	s.Commits++
	s.Refused, s.Damage, s.Remaining = nil, nil, nil
	s.PackBytes += uint64(c.PackBytes() - deduplicated)
	for _, v := range c.Volumes {
		sum := s.Volumes[v.Volume]
		sum.Add(&v.Counts)
		s.Volumes[v.Volume] = sum
	}
}
