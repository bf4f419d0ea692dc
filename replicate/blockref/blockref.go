package blockref

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"hash"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target/errkind"
)

// ErrBad means that a protocol message is malformed.
var ErrBad = errkind.Invalid.Errorf("malformed deduplication message")

// Limits and sizes of the protocol.
const (
	LeavesMax      = 65536 // maximum leaves in one query
	ChallengeBytes = 16
	ProofBytes     = sha256.Size

	runNumbers  = 5 // numbers that encode one run of blocks, or one part of a pack
	proofPrefix = "weir lending 1"
)

// Proof returns a keyed hash, to which the caller writes all content that a pack borrows, in order.
// The sum proves to the node that issued the challenge that the caller has the content.
func Proof(cluster ident.ClusterID, group ident.GroupID, challenge []byte) hash.Hash {
	key := append([]byte(proofPrefix), cluster.UUID[:]...)
	key = append(key, group.UUID[:]...)
	return hmac.New(sha256.New, append(key, challenge...))
}

// AppendFound appends the non-zero locations to runs, in the run-length encoding of FindReply.
func AppendFound(runs []uint64, locations []pack.Location) []uint64 {
	skipped := 0
	for i := 0; i < len(locations); {
		if locations[i].IsZero() {
			i, skipped = i+1, skipped+1
			continue
		}
		n := 1
		for i+n < len(locations) && locations[i+n-1].Next(locations[i+n]) {
			n++
		}
		runs = append(runs, uint64(skipped), uint64(n), uint64(locations[i].Volume), locations[i].Number, locations[i].Block)
		i, skipped = i+n, 0
	}

	return runs
}

// Found decodes the output of AppendFound into locations, which must have one zero entry for each
// queried leaf.
func Found(runs []uint64, locations []pack.Location) error {
	if len(runs)%runNumbers != 0 {
		return fmt.Errorf("%w: %d numbers", ErrBad, len(runs))
	}

	at := 0
	for ; len(runs) > 0; runs = runs[runNumbers:] {
		r, err := parse(runs, len(locations)-at)
		if err != nil {
			return err
		}
		if r.blocks == 0 || r.blocks > len(locations)-at-r.before {
			return fmt.Errorf("%w: %d blocks after %d, %d are left", ErrBad, r.blocks, r.before, len(locations)-at)
		}

		at += r.before
		for k := range r.blocks {
			locations[at] = r.from
			locations[at].Block += uint64(k)
			at++
		}
	}

	return nil
}

// run is a run of stored blocks in a reply or a pack. before counts the leaves (in a reply) or
// literal bytes (in a pack) between the previous run and this one.
type run struct {
	before int
	blocks int
	from   pack.Location
}

// parse decodes one run. Neither before nor blocks may exceed max.
func parse(n []uint64, max int) (run, error) {
	if n[0] > uint64(max) || n[1] > uint64(max) {
		return run{}, fmt.Errorf("%w: %d, then %d blocks, of %d", ErrBad, n[0], n[1], max)
	}
	if n[2] > 1<<32-1 || n[1] > 0 && n[2] == 0 || n[4] > 1<<48 {
		return run{}, fmt.Errorf("%w: block %d of volume %d", ErrBad, n[4], n[2])
	}
	return run{int(n[0]), int(n[1]), pack.Location{Volume: uint32(n[2]), Number: n[3], Block: n[4]}}, nil
}
