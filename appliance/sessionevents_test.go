//weir:race-soak-only
package appliance

import (
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway"
)

func textsOfEvents(s *System, kind string) (texts []string) {
	for _, e := range s.proc.EventLog.Since(0) {
		if e.Kind == kind {
			texts = append(texts, e.Text)
		}
	}
	return texts
}

// A host that retries with a wrong secret causes one event, and a TCP probe causes none.
func TestRefusedLoginIsReportedOnce(t *testing.T) {
	s, ok := oneVolumeSystem(t), ending(t, nil)
	rule(t, s, chapAccess("the right secret"))

	for range 3 {
		probe, err := net.Dial("tcp", s.Addresses().ISCSI)
		ok(nil, err)
		ok(nil, probe.Close())
		if _, err := loginTo(t, s, "v", hostOne, "the wrong secret"); err == nil {
			t.Fatal("a wrong secret was accepted")
		}
	}

	if got := textsOfEvents(s, "access.refused"); len(got) != 1 || !strings.Contains(got[0], hostOne) || !strings.Contains(got[0], "CHAP failed") {
		t.Errorf("events: %q", got)
	}
}

func TestHostThatNeverFlushesIsReported(t *testing.T) {
	s, ok := oneVolumeSystem(t), ending(t, nil)
	rule(t, s, api.Access{Sharing: true})
	careless, err := loginTo(t, s, "v", hostOne, "")
	ok(nil, err)
	careful, err := loginTo(t, s, "v", hostTwo, "")
	ok(nil, err)
	overNBD := dial(t, s, "v")
	defer overNBD.Close()

	ok(nil, errors.Join(careless.WriteAt(blockOf(1), 0, false), careful.WriteAt(blockOf(1), 0, true), overNBD.WriteAt(blockOf(1), 0, false)))

	check := func(events, sessions int) {
		t.Helper()
		s.frontends.CheckFlushes(time.Now())
		s.frontends.CheckFlushes(time.Now().Add(time.Hour))
		warned := slices.DeleteFunc(s.frontends.Sessions(), func(x api.Session) bool { return x.Warning == "" })
		if got := textsOfEvents(s, "session.unflushed"); len(got) != events || len(warned) != sessions {
			t.Errorf("got the events %q and the sessions %v, want %d and %d", got, warned, events, sessions)
		}
	}

	check(0, 0)
	ok(gateway.NewSettings(s.groups).SetGroupMode(t.Context(), api.DefaultGroup, api.GroupMode{Mode: api.ModeSync}))
	check(2, 2)
	ok(nil, errors.Join(careless.Sync(), overNBD.Flush()))
	check(2, 0)
}
