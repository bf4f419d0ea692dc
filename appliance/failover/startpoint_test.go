package failover

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestDisksEndAtOnePoint(t *testing.T) {
	point := func(end byte) *rpc.Point {
		return &rpc.Point{
			Group:    idOf("g"),
			Timeline: idOf("t"),
			End:      uint64(end),
			Digest:   bytes.Repeat([]byte{end}, 32),
		}
	}

	at := func(end byte) api.Point { return describe.RPCPoint(point(end)) }
	disk := func(end byte) []api.Disk { return []api.Disk{{State: "clean", Point: at(end)}} }
	readable, _ := rpc.ToPoint(point(2))
	for name, c := range map[string]struct {
		set            diskSet
		waits, refused bool
	}{
		"all are current":             {diskSet{attached: disk(2), released: disk(2), clone: at(2)}, false, false},
		"an attached disk is behind":  {diskSet{attached: disk(1)}, true, false},
		"a released disk is behind":   {diskSet{attached: disk(2), released: disk(1)}, false, true},
		"the clone is behind":         {diskSet{attached: disk(2), clone: at(1)}, false, true},
		"only a clone, behind":        {diskSet{clone: at(1)}, false, false},
		"only a clone, unreadable":    {diskSet{clone: at(3)}, false, true},
		"done before the node's gain": {diskSet{released: disk(1), done: true}, false, false},
		"a further disk after that":   {diskSet{attached: disk(2), released: disk(1), done: true}, false, true},
	} {
		if waiting, err := c.set.await(readable); (waiting != "") != c.waits || (err != nil) != c.refused {
			t.Errorf("%s: waiting for %q, %v", name, waiting, err)
		}
	}
}

// commitUnreadable adds point 40. The node reports that it is full once stall is called.
func (s *fakeSite) commitUnreadable() (stall func()) {
	stalled := &rpc.Stuck{Base: s.shop.Head, Number: 3, Time: s.shop.HeadTime, Volumes: s.shop.Volumes, Full: true}
	s.shop.Number = s.commit(s.shop).Number
	return func() { s.shop.Stalled = stalled }
}

func (s *fakeSite) freeSpace() {
	s.shop.Stalled = nil
	for i := range s.disks {
		s.disks[i].Point = describe.RPCPoint(s.shop.Head)
	}
}

func TestFullNode(t *testing.T) {
	startsAt := func(s *fakeSite, end uint64) api.Failover {
		s.t.Helper()
		f := s.succeeds(request{})
		if f.Point.End != end || f.Live.Point.End != end || f.Disks[0].Point.End != end {
			s.t.Errorf("%+v, want point %d", f, end)
		}
		return f
	}

	scenario(t, "the point stays when space is freed", func(s *fakeSite) {
		s.commitUnreadable()()
		startsAt(s, 30)
		s.freeSpace()
		startsAt(s, 30)
	})

	scenario(t, "reported after the fence", func(s *fakeSite) {
		s.shop.Contact.LagMs = proto.Int64(1000)
		s.at("record shop", s.commitUnreadable())
		if loss := startsAt(s, 30).Loss; loss.Seconds != 11 {
			s.t.Errorf("loss %+v, want the lag and the 10 s between the points", loss)
		}
	})

	scenario(t, "freed before the first release", func(s *fakeSite) {
		s.commitUnreadable()()
		s.at("compare log", s.freeSpace)
		startsAt(s, 40)
	})

	scenario(t, "freed during the last release", func(s *fakeSite) {
		s.commitUnreadable()()
		s.at("detach log", s.freeSpace)
		s.refuses(request{}, "has changed to 40", "fence shop", "detach db", "detach log")
		s.refuses(request{}, "has changed to 40")
		s.succeeds(request{At: "40"}, "clone 40")
	})

	scenario(t, "another node has the point", func(s *fakeSite) {
		s.commitUnreadable()
		s.shop.StalledReplicas = []string{"p1"}
		s.refuses(request{}, "cannot store the newest recovery point")
		s.succeeds(request{Instant: true}, "fence shop", "clone 40")
	})
}
