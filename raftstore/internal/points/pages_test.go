package points

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// manyPoints returns a State whose group has the given numbers of volumes and kept points. Every
// hundredth point has a name.
func manyPoints(t *testing.T, volumes, points int) (*meta.State, ident.GroupID) {
	t.Helper()
	st, index := meta.New(), uint64(0)
	apply := func(cmd meta.Command) meta.Result {
		index++
		r := st.Apply(index, meta.Encode(cmd))
		if r.Err != nil {
			t.Fatal(r.Err)
		}
		return r
	}

	g, id := ident.GroupID{UUID: ident.UUID{1}}, ident.UUID{2}
	apply(&meta.Init{Cluster: ident.ClusterID{UUID: ident.UUID{3}}, Replicas: 1})
	apply(&meta.SetNode{Node: meta.Node{Name: "a", ID: "a/1", Address: "a:1"}})
	term := apply(&meta.OpenSession{Group: g, Gateway: id, GatewayName: "gw"}).Term
	apply(&meta.SetRetention{Group: g})

	states := make([]chain.VolumeState, volumes)
	for i := range states {
		states[i] = chain.VolumeState{
			Volume:    ident.VolumeID{UUID: ident.UUID{4, byte(i >> 8), byte(i)}},
			Name:      fmt.Sprintf("volume-%d", i),
			Size:      1 << 40,
			BlockSize: 512,
		}
	}

	var head ident.Point
	for i := 1; i <= points; i++ {
		states[i%volumes].State = leaf.State{Lo: uint64(i)}

		c := &chain.Commit{
			Group:    g,
			Timeline: ident.Timeline{UUID: ident.UUID{5}},
			Previous: head,
			First:    head.End + 1,
			End:      ident.Seq(10 * i),
			Time:     int64(i),
			Volumes:  states,
		}

		if i%100 == 0 {
			c.Name = fmt.Sprintf("point-%d", i)
		}

		head = apply(&meta.Commit{
			Group: g,
			Term:  term,
			Data:  c.Encode(),
			Acks:  []meta.Ack{{Node: "a/1", Freed: st.Packs.Freed()}},
		}).Point.Point
	}

	return st, g
}

// TestPointsComeInPages lists groups with many points. Each page must be bounded, and the pages
// together must hold all points.
//
//weir:extra
func TestPointsComeInPages(t *testing.T) {
	for _, c := range []struct{ volumes, points int }{{256, 800}, {1, 30_000}} {
		st, g := manyPoints(t, c.volumes, c.points)
		ask := func(r *rpc.PointsRequest, most int) *rpc.PointsReply {
			t.Helper()
			r.Group = g.UUID[:]
			p := newPage(r)
			if err := p.add(st, g, 0); err != nil {
				t.Fatal(err)
			}
			if n := proto.Size(p.reply); n > most {
				t.Fatalf("%d volumes, %d points: %v is answered by %d bytes, at most %d", c.volumes, c.points, r, n, most)
			}
			if p.reply.GetNewest() != uint64(c.points) {
				t.Fatalf("the newest point is %d", p.reply.GetNewest())
			}
			return p.reply
		}

		if whole := ask(&rpc.PointsRequest{}, wholeBytesMax+1<<10); whole.GetPoints()[len(whole.GetPoints())-1].GetNumber() != uint64(c.points) {
			t.Error("who takes an answer for all points does not get the newest")
		}

		for _, brief := range []bool{false, true} {
			next, pages := uint64(c.points), 0
			for more := true; more; pages++ {
				r := ask(&rpc.PointsRequest{Paged: true, Brief: brief, Before: next + 1}, 1<<20)
				for i := len(r.GetPoints()) - 1; i >= 0; i-- {
					p := r.GetPoints()[i]
					if p.GetNumber() != next || len(p.GetVolumes()) != c.volumes && !brief || len(p.GetVolumes()) != 0 && brief {
						t.Fatalf("point %d with %d volumes, want %d", p.GetNumber(), len(p.GetVolumes()), next)
					}
					next--
				}
				more = r.GetMore()
			}

			if next != 0 {
				t.Errorf("after %d pages %d points are missing", pages, next)
			}

			testenv.Progress(t, "%d volumes, %d points, brief %v: %d pages", c.volumes, c.points, brief, pages)
		}

		o := ask(&rpc.PointsRequest{Paged: true, Brief: true, Outline: true}, 1<<17)
		if l := o.GetPoints(); int(o.GetKept()) != c.points || int(o.GetNamed()) != c.points/100 || len(l) < outlinePoints || len(l) > outlinePoints+outlineNames ||
			l[0].GetNumber() != 1 || l[len(l)-1].GetNumber() != o.GetNewest() {
			t.Errorf("an outline has %d of %d points, of which %d have a name", len(l), o.GetKept(), o.GetNamed())
		}

		for called, want := range map[string]uint64{"point-700": 700, "7010": 701, "nobody": 0, "7011": 0} {
			r := ask(&rpc.PointsRequest{Paged: true, Called: called}, 1<<16)
			if want == 0 && len(r.GetPoints()) == 0 {
				continue
			}
			if len(r.GetPoints()) != 1 || r.GetPoints()[0].GetNumber() != want {
				t.Errorf("%q: %d points, want %d", called, len(r.GetPoints()), want)
			}
		}
	}
}
