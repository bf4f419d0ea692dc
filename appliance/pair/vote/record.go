package vote

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
)

// Copy identifies one machine's copy of the data directory. A machine that joins with an empty
// directory has a new one.
type Copy = ident.UUID

// State says what a copy contains, and whether it may be served. The values are part of the stored
// format.
type State string

// The states of a copy.
const (
	Alone     State = "alone"     // has every acknowledged write, and acknowledges without the partner
	Paired    State = "paired"    // had every acknowledged write at the end of its generation
	Stale     State = "stale"     // is consistent, but the partner may have acknowledged later writes
	Resyncing State = "resyncing" // is incomplete, and is never served
	Diverged  State = "diverged"  // was Alone and is outranked; it may have writes that the partner lacks, so it is never overwritten
	Single    State = "single"    // belongs to the primary of a removed pair
	Retired   State = "retired"   // belongs to the secondary of a removed pair
)

// Record is the durable state of one machine. It is not mirrored.
type Record struct {
	Copy       Copy   `json:"copy"`
	Partner    Copy   `json:"partner,omitzero"` // the copy that this one was last paired with or resynced from
	State      State  `json:"state"`
	Generation uint64 `json:"generation"`
	// Count grows every TickInterval while the pair is in sync, and with each resync. It reveals a
	// copy that was rolled back within a generation.
	Count uint64 `json:"count"`
	// Mirrored is the generation since which only the mirror has written to the copy, or 0 if there
	// is none.
	Mirrored uint64 `json:"mirrored,omitzero"`
	// Outranked is the highest generation that has made this copy Stale or Diverged.
	Outranked uint64 `json:"outranked,omitzero"`
	// Basis is not 0 if the copy has got the primary's role, and has not used it. The copy has the
	// acknowledged writes of that generation and no others.
	Basis uint64 `json:"basis,omitzero"`
	// Defects is the number of groups that did not open at the latest start with a Basis, or
	// Unusable.
	Defects int `json:"defects,omitzero"`
}

// Status is the only message between the two machines.
type Status struct {
	Record
	Serving   bool `json:"serving,omitzero"`    // runs the gateway, with its groups and listeners open
	Mirroring bool `json:"mirroring,omitzero"`  // accepts the mirror's data connections on this link
	InSync    bool `json:"in_sync,omitzero"`    // became Paired on this link
	Removing  bool `json:"removing,omitzero"`   // asks the secondary to yield, so that the pair can be removed
	TakesBack bool `json:"takes_back,omitzero"` // always set, as in release 0.9.0
	Declined  bool `json:"declined,omitzero"`   // Defects comes from Decline, and not from a failed start
}

// Ballot is a copy's claim to a generation. The witness grants each generation to one copy, and
// none below its latest ballot.
type Ballot struct {
	Generation uint64
	Copy       Copy
}

// How far the generation advances when a copy becomes Alone. Each step outranks whatever the
// partner can reach by a smaller one.
const (
	byVote  = 1
	byYield = 2
	byForce = 3
)

// Init returns the record of a gateway that becomes the primary of a new pair. witnessGeneration is
// the generation of the witness's latest ballot, which is not 0 if an earlier pair had the same
// gateway name.
func Init(own Copy, witnessGeneration uint64) Record {
	if witnessGeneration == 0 {
		return Record{Copy: own, State: Alone, Generation: 1}
	}
	return Record{Copy: own, State: Alone, Generation: witnessGeneration + byForce}
}

// Join returns the record of an empty machine that joins a pair.
func Join(own Copy) Record { return Record{Copy: own, State: Resyncing} }

// maxGeneration is far above any real generation, and keeps the arithmetic from overflowing.
const maxGeneration = 1 << 52

// Check returns an error if the rules cannot have produced r.
func (r Record) Check() error {
	switch {
	case !slices.Contains([]State{Alone, Paired, Stale, Resyncing, Diverged, Single, Retired}, r.State):
		return fmt.Errorf("unknown state %.32q", r.State)
	case r.Copy.IsZero() || r.Copy == r.Partner:
		return fmt.Errorf("invalid copy ID %s", r.Copy)
	case r.Generation == 0 && r.State != Resyncing, max(r.Generation, r.Outranked) > maxGeneration:
		return fmt.Errorf("invalid generation %d in state %s", max(r.Generation, r.Outranked), r.State)
	case r.Basis > r.Generation, r.Defects < 0, r.Defects > 0 && r.Basis == 0:
		return fmt.Errorf("%d defects and the basis %d in generation %d", r.Defects, r.Basis, r.Generation)
	case r.Partner.IsZero() && (r.State == Paired || r.State == Stale):
		return fmt.Errorf("state %s without a partner", r.State)
	}

	return nil
}

// mayServe reports whether a copy in this state serves hosts, or can begin to without its partner
// or an operator.
func (s State) mayServe() bool { return s == Alone || s == Paired || s == Single }

// ranksAbove decides between two copies that are in the same state. Both machines get the same
// answer.
func (r Record) ranksAbove(other Record) bool {
	return cmp.Or(cmp.Compare(r.Generation, other.Generation), cmp.Compare(r.Count, other.Count), bytes.Compare(r.Copy[:], other.Copy[:])) > 0
}
