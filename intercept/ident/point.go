package ident

import (
	"encoding/hex"
	"fmt"
)

// Seq is a sequence number: the position of a record in its group's write order. The first record
// of a group is 1, and 0 means "before the first record".
type Seq uint64

// Digest is the SHA-256 of a commit (chain.Commit); it ties a point to its content.
type Digest [32]byte

func (d Digest) String() string { return hex.EncodeToString(d[:]) }

// MarshalText implements encoding.TextMarshaler.
func (d Digest) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Digest) UnmarshalText(b []byte) error {
	v, err := hex.DecodeString(string(b))
	if err != nil || len(v) != len(d) {
		return fmt.Errorf("%q is not a SHA-256 digest", b)
	}
	copy(d[:], v)
	return nil
}

// Point identifies a recovery point: the exact state of a group after a prefix of its writes. Two
// points are the same if and only if all four fields are. The zero Point is the state before the
// first commit.
type Point struct {
	Group    GroupID  `json:"group"`
	Timeline Timeline `json:"timeline"`
	End      Seq      `json:"end"` // last sequence number that the point includes
	Digest   Digest   `json:"digest"`
}

// IsZero reports whether p stands for "nothing committed yet".
func (p Point) IsZero() bool { return p == Point{} }

// Behind reports whether p precedes q: p is an earlier point of the same timeline, or p is zero and
// q is not. The points of a timeline are ordered because a single gateway creates them.
func (p Point) Behind(q Point) bool {
	return p.IsZero() && !q.IsZero() || p.Group == q.Group && p.Timeline == q.Timeline && p.End < q.End
}

func (p Point) String() string {
	if p.IsZero() {
		return "origin"
	}
	return fmt.Sprintf("%.8s/%d/%.8s", p.Timeline.String(), p.End, p.Digest.String())
}
