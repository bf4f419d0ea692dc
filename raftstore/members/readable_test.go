package members

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestStalledReplicas(t *testing.T) {
	encode := func(number uint64) []byte {
		b, _ := proto.Marshal(&rpc.Stuck{Number: number, Known: 9})
		return b
	}

	full := func(at uint64) *peer.GroupReport { return &peer.GroupReport{Verified: at, Stalled: encode(at)} }
	damaged := func(at uint64) *peer.GroupReport { return &peer.GroupReport{Verified: at, Stuck: encode(at)} }
	for name, c := range map[string]struct {
		replicas       Readability
		stalled, stuck uint64
		behind         string
	}{
		"the only node is full":    {Readability{full(5)}, 5, 0, ""},
		"the other is unreachable": {Readability{nil, full(5)}, 5, 0, ""},
		"the other continues":      {Readability{full(5), {Verified: 9}}, 0, 0, "a"},
		"both are full":            {Readability{full(7), full(5)}, 7, 0, "b"},
		"full and damaged":         {Readability{full(5), damaged(6)}, 6, 0, "a"},
		"only damage":              {Readability{damaged(6)}, 0, 6, ""},
	} {
		r := c.replicas
		behind := strings.Join(r.StalledReplicas([]string{"a", "b"}), " ")
		if r.Stalled().GetNumber() != c.stalled || r.Stuck().GetNumber() != c.stuck || behind != c.behind || r.Lost(9) != (c.stuck > 0) {
			t.Errorf("%s: stalled %v, stuck %v, behind %q, lost %v", name, r.Stalled(), r.Stuck(), behind, r.Lost(9))
		}
	}
}

func TestLags(t *testing.T) {
	group := ident.GroupID{UUID: ident.NewUUID()}
	for m, want := range map[*peer.GroupReport]bool{
		{WaitingMs: 500}:     false,
		{WaitingMs: 60_000}:  true,
		{Behind: 1}:          true,
		{Stuck: []byte{1}}:   true,
		{Stalled: []byte{1}}: true,
		{Error: "no space"}:  true,
	} {
		m.Group = group.UUID[:]
		if got := readReport(&peer.ReportReply{Groups: []*peer.GroupReport{m}}).Lags(group); got != want {
			t.Errorf("%v: %v", m, got)
		}
	}
}
