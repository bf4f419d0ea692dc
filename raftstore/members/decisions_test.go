package members

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
)

func TestNextCleanup(t *testing.T) {
	const up, long, short = -1, 2 * time.Hour, time.Minute
	on := meta.Autopilot{Cleanup: true, Grace: time.Hour, Keep: 3}
	for name, tc := range map[string]struct {
		a      meta.Autopilot
		silent map[string]time.Duration
		want   string
	}{
		"all answer":        {on, map[string]time.Duration{"a": up, "b": up, "c": up, "d": up}, ""},
		"one is gone":       {on, map[string]time.Duration{"a": up, "b": up, "c": up, "d": long}, "d"},
		"away for a moment": {on, map[string]time.Duration{"a": up, "b": up, "c": up, "d": short}, ""},
		"exactly the grace": {on, map[string]time.Duration{"a": up, "b": up, "c": up, "d": time.Hour}, "d"},
		"too few are left":  {on, map[string]time.Duration{"a": up, "b": up, "c": long}, ""},
		"the longest first": {on, map[string]time.Duration{"a": up, "b": up, "c": up, "d": long, "e": long + 1}, "e"},
		"the last copy":     {on, map[string]time.Duration{"a": up, "b": up, "c": up, "kept": long + 1}, ""},
		"not the last copy": {on, map[string]time.Duration{
			"a":    up,
			"b":    up,
			"c":    up,
			"d":    long,
			"kept": long + 1,
		}, "d"},
		"off": {meta.Autopilot{Grace: time.Hour, Keep: 3}, map[string]time.Duration{
			"a": up,
			"b": up,
			"c": up,
			"d": long,
		}, ""},
	} {
		var nodes []meta.Node
		for _, n := range strings.Fields("a b c d e kept") {
			if _, ok := tc.silent[n]; ok {
				nodes = append(nodes, meta.Node{Name: n, ID: n})
			}
		}
		if got := nextCleanup(tc.a, nodes, func(id string) time.Duration { return tc.silent[id] }, func(name string) bool { return name != "kept" }); got != tc.want {
			t.Errorf("%s: removes %q, want %q", name, got, tc.want)
		}
	}
}

func TestNextSuffrage(t *testing.T) {
	type member struct {
		id     raft.ServerID
		voter  bool
		silent time.Duration
	}

	const up, long, short = -1, time.Hour, time.Minute
	for name, tc := range map[string]struct {
		members []member
		want    voterChange
	}{
		"all vote":                {[]member{{"a", true, up}, {"b", true, up}, {"c", true, up}}, voterChange{}},
		"room for one more":       {[]member{{"a", true, up}, {"b", true, up}, {"c", false, up}}, voterChange{promote: "c"}},
		"a follower too many":     {[]member{{"a", true, up}, {"b", true, up}, {"c", true, up}, {"d", false, up}}, voterChange{}},
		"voter gone":              {[]member{{"a", true, up}, {"b", true, long}, {"c", true, up}, {"d", false, up}}, voterChange{demote: "b"}},
		"voter away for a moment": {[]member{{"a", true, up}, {"b", true, short}, {"c", true, up}, {"d", false, up}}, voterChange{}},
		"voter gone, no follower": {[]member{{"a", true, up}, {"b", true, long}, {"c", true, up}}, voterChange{}},
		"both gone":               {[]member{{"a", true, up}, {"b", true, long}, {"c", true, up}, {"d", false, long}}, voterChange{}},
	} {
		var members []raft.Server
		silent := map[raft.ServerID]time.Duration{}
		for _, m := range tc.members {
			s := raft.Server{ID: m.id, Suffrage: raft.Nonvoter}
			if m.voter {
				s.Suffrage = raft.Voter
			}
			members = append(members, s)
			silent[m.id] = m.silent
		}

		got := nextVoterChange(members, 3, 5*time.Minute, func(id raft.ServerID) time.Duration { return silent[id] })
		if got != tc.want {
			t.Errorf("%s: %+v, want %+v", name, got, tc.want)
		}
	}
}

func TestListened(t *testing.T) {
	up := func(ms int64) *peer.ReportReply { return &peer.ReportReply{ListenedMs: proto.Int64(ms)} }
	for name, tc := range map[string]struct {
		reports []*peer.ReportReply
		want    time.Duration
	}{
		"one just started, one away": {[]*peer.ReportReply{up(0), up(60_000), nil}, time.Minute},
		"the majority away":          {[]*peer.ReportReply{up(60_000), nil, nil}, 0},
		"one of an older version":    {[]*peer.ReportReply{up(60_000), up(60_000), {}}, 0},
	} {
		if got := ListeningTime(tc.reports); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}
