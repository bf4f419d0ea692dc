package meta

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
)

const benchGroups = 1000

// benchState is a State of a thousand groups that keeps every point.
type benchState struct {
	*cluster
	made  int
	heads [benchGroups]ident.Point
	terms [benchGroups]uint64
}

func benchGroup(n int) ident.GroupID {
	u := ident.UUID{0: 0xbb}
	binary.BigEndian.PutUint32(u[12:], uint32(n))
	return ident.GroupID{UUID: u}
}

func newBenchState(b *testing.B) *benchState {
	s := &benchState{cluster: newCluster(b, 3)}
	for n := range benchGroups {
		s.terms[n] = s.must(&OpenSession{Group: benchGroup(n), Gateway: id(1), GatewayName: "gw"}).Term
		s.must(&SetRetention{Group: benchGroup(n)})
	}
	return s
}

// epoch returns the log entry for the next group's next epoch, with one pack.
func (s *benchState) epoch() []byte {
	n := s.made % benchGroups
	end := s.heads[n].End + 10
	rc := &chain.Commit{
		Group:    benchGroup(n),
		Timeline: s.tl,
		Previous: s.heads[n],
		First:    end - 9,
		End:      end,
		Time:     1_800_000_000_000_000_000 + int64(s.made)*1_000_000,
		Volumes: []chain.VolumeState{{
			Volume:    ident.VolumeID{UUID: id(50)},
			Name:      "v",
			Size:      1 << 30,
			BlockSize: 512,
			State:     leaf.State{Lo: uint64(end)},
		}},
	}

	p := pack.Ref{ID: pack.ID{0: pack.AlgSHA256}, Size: 1000}
	binary.BigEndian.PutUint64(p.ID[20:], uint64(s.made))
	rc.Packs = []pack.Ref{p}
	s.heads[n] = rc.Point()
	s.made++

	return Encode(&Commit{
		Group: rc.Group,
		Term:  s.terms[n],
		Data:  rc.Encode(),
		Masks: []uint64{7},
		Acks:  []Ack{{Node: "a/1", Freed: s.s.Packs.Freed()}, {Node: "b/1", Freed: s.s.Packs.Freed()}, {Node: "c/1", Freed: s.s.Packs.Freed()}},
	})
}

func (s *benchState) apply(b []byte) {
	s.index++
	if r := s.s.Apply(s.index, b); r.Err != nil {
		s.t.Fatal(r.Err)
	}
}

// release releases the wire packs of all points, as housekeeping does once the replicas have them.
func (s *benchState) release() {
	t := &Prune{}
	for n := range benchGroups {
		if g, err := s.s.Group(benchGroup(n)); err == nil && g.Number > g.Released {
			t.Groups = append(t.Groups, PruneGroup{Group: g.ID, Release: g.Number})
		}
	}
	s.must(t)
}

// BenchmarkApply applies the commit of a small epoch to States that already retain many points in a
// thousand groups. It also reports the memory per retained epoch.
func BenchmarkApply(b *testing.B) {
	for _, kept := range []int{1_000, 10_000, 100_000, 1_000_000} {
		b.Run(fmt.Sprintf("kept=%d", kept), func(b *testing.B) {
			s := newBenchState(b)
			before := heap()

			for s.made < kept {
				s.apply(s.epoch())
				if s.made%(20*benchGroups) == 0 {
					s.release()
				}
			}

			s.release()
			perEpoch := float64(heap()-before) / float64(kept)
			entries := make([][]byte, b.N)
			for i := range entries {
				entries[i] = s.epoch()
			}

			b.ReportAllocs()
			b.ResetTimer()
			for _, e := range entries {
				s.apply(e)
			}

			b.ReportMetric(perEpoch, "B/epoch-kept")
		})
	}
}
