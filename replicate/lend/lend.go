package lend

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"hash"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target/errkind"
)

// ErrBad says that a message of the conversation says nothing sensible.
var ErrBad = errkind.Invalid.Errorf("bad message about content to lend")

// Limits and sizes of the conversation.
const (
	LeavesMax      = 65536 // that one question asks for
	ChallengeBytes = 16
	ProofBytes     = sha256.Size

	runNumbers  = 5 // that describe a run of blocks, or a part of a pack
	proofPrefix = "weir lending 1"
)

// Proof returns the hash that is fed all content that a pack borrows, in its order. Its sum proves to the node that gave
// the challenge that whoever computed it has the content.
func Proof(cluster ident.ClusterID, group ident.GroupID, challenge []byte) hash.Hash {
	key := append([]byte(proofPrefix), cluster.UUID[:]...)
	key = append(key, group.UUID[:]...)
	return hmac.New(sha256.New, append(key, challenge...))
}

// AppendFound appends the locations that are not zero to runs, as FindReply carries them.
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

// Found reads what AppendFound wrote into locations, one for each leaf that was asked for, which are zero before.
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

// run is one run of blocks, or one part of a pack: what comes before it, and where its blocks are.
type run struct {
	before int
	blocks int
	from   pack.Location
}

// parse reads a run; neither number in it may be above max.
func parse(n []uint64, max int) (run, error) {
	if n[0] > uint64(max) || n[1] > uint64(max) {
		return run{}, fmt.Errorf("%w: %d, then %d blocks, of %d", ErrBad, n[0], n[1], max)
	}
	if n[2] > 1<<32-1 || n[1] > 0 && n[2] == 0 || n[4] > 1<<48 {
		return run{}, fmt.Errorf("%w: block %d of volume %d", ErrBad, n[4], n[2])
	}
	return run{int(n[0]), int(n[1]), pack.Location{Volume: uint32(n[2]), Number: n[3], Block: n[4]}}, nil
}
