package meta

import (
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// MaxBallots limits the number of gateway names that have a ballot.
const MaxBallots = 1 << 16

// Ballot names the copy of a gateway pair's data directory that may serve hosts in a generation.
// The zero value means no ballot.
type Ballot struct {
	Generation uint64
	Copy       ident.UUID
}

// Ballot returns the latest ballot of the pair with the given gateway name.
func (s *State) Ballot(gateway string) Ballot { return s.ballots[gateway] }

// Vote stores a ballot if its generation is higher than that of the gateway's latest ballot. Each
// generation is therefore granted to at most one copy. Result.Ballot is the latest ballot after the
// command.
type Vote struct {
	Gateway string
	Ballot  Ballot
}

func (*Vote) Kind() Kind { return KindVote }

func (m *Vote) code(c *coder) {
	c.text(&m.Gateway, MaxTextBytes)
	c.uvarint(&m.Ballot.Generation)
	c.fixed(m.Ballot.Copy[:])
}

func (m *Vote) apply(s *State, _ uint64) Result {
	latest, known := s.ballots[m.Gateway]
	if m.Ballot.Generation <= latest.Generation {
		return Result{Ballot: latest}
	}
	if !known && len(s.ballots) >= MaxBallots {
		return refuse(rpc.ErrFull, "%d gateway pairs", MaxBallots)
	}
	s.ballots[m.Gateway] = m.Ballot
	s.metadataVersion++
	return Result{Ballot: m.Ballot}
}

func (s *State) writeBallots(e *recordWriter) {
	for _, gateway := range slices.Sorted(maps.Keys(s.ballots)) {
		e.record(recordBallot, (&Vote{gateway, s.ballots[gateway]}).code)
	}
}

// newestBallots returns the ballot with the highest generation for each gateway.
func newestBallots(states []*State) map[string]Ballot {
	newest := map[string]Ballot{}
	for _, s := range states {
		for gateway, b := range s.ballots {
			if b.Generation > newest[gateway].Generation {
				newest[gateway] = b
			}
		}
	}
	return newest
}
