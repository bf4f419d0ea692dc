package pair

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func diskWith(freeMiB uint64) disk {
	return disk{space: &api.Space{Path: "/data", SizeBytes: 1 << 30, FreeBytes: freeMiB << 20}}
}

// However much the hosts write or discard after a handover, the role does not come back.
func TestRoleDoesNotGoBackAndForth(t *testing.T) {
	handovers := 0
	for first := range uint64(100) {
		for second := range uint64(100) {
			if !diskWith(second).canRelieve(diskWith(first)) {
				continue
			}

			handovers++
			for left := range uint64(200) {
				if diskWith(left).canRelieve(diskWith(left + second - first)) {
					t.Fatalf("with %d and %d MiB free, the role comes back at %d MiB", first, second, left)
				}
			}
		}
	}

	if handovers == 0 {
		t.Error("no primary hands over")
	}
	if (disk{}).canRelieve(diskWith(0)) || diskWith(500).canRelieve(disk{}) {
		t.Error("an unknown disk causes a handover")
	}
}

func TestSpaceProblemsNameTheMember(t *testing.T) {
	full := diskWith(100)
	full.full = true

	for _, c := range []struct {
		state              string
		primary, secondary disk
		want               string
	}{
		{api.PairPaired, diskWith(500), diskWith(500), ""},
		{api.PairPaired, diskWith(500), disk{}, ""},
		{api.PairPaired, diskWith(10), diskWith(500), "the primary gw1 is short"},
		{api.PairPaired, diskWith(500), diskWith(10), "the secondary gw2 is short of disk space, so it could not take"},
		{api.PairResyncing, diskWith(500), full, "the secondary gw2 is short of disk space, so it cannot catch up"},
	} {
		var got string
		for _, h := range spaceProblems(c.state, namedDisk{c.primary, "gw1"}, namedDisk{c.secondary, "gw2"}) {
			got += h.Reason
		}
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s with %v and %v: got %q, want %q", c.state, c.primary, c.secondary, got, c.want)
		}
	}
}

func TestShortPrimaryIsAdvisedToSwitch(t *testing.T) {
	for _, c := range []struct {
		state     string
		secondary disk
		want      bool
	}{
		{api.PairPaired, diskWith(500), true},
		{api.PairPaired, diskWith(20), false},
		{api.PairPaired, disk{}, false},
		{api.PairResyncing, diskWith(500), false},
	} {
		action := spaceProblems(c.state, namedDisk{diskWith(10), "gw1"}, namedDisk{c.secondary, "gw2"})[0].Action
		if strings.Contains(action, "weir pair switch") != c.want {
			t.Errorf("%s with a secondary where %v: %q", c.state, c.secondary, action)
		}
	}
}

func TestWhichPrimaryIsAwaited(t *testing.T) {
	for _, c := range []struct {
		own, primary   disk
		resigned, want bool
	}{
		{diskWith(10), diskWith(500), false, true},
		{diskWith(10), diskWith(500), true, false},
		{diskWith(10), diskWith(20), false, false},
		{diskWith(10), disk{}, false, false},
		{diskWith(500), diskWith(500), false, false},
	} {
		s := &Supervisor{lastPrimary: &session{}}
		s.seen.Store(&snapshot{})
		s.ownSpace.Store(c.own.space)
		s.lastPrimary.report.Store(&report{Space: c.primary.space})
		s.lastPrimary.resigned.Store(c.resigned)

		if got := s.primaryToAwait() != nil; got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
