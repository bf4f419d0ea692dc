package failover

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// moveTo continues at another node, which has none of the files of the earlier one.
func (s *fakeSite) moveTo(node string) { s.proc.CertName, s.proc.Config.Data = node, s.t.TempDir() }

// runOn locks a file as QEMU does, until the result is closed.
func (s *fakeSite) runOn(path string) *os.File {
	f, err := os.Create(path)
	s.must(err)
	s.must(unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_RDLCK, Start: 100, Len: 2}))
	return f
}

func TestOneLiveCopy(t *testing.T) {
	good := request{At: "good"}
	scenario(t, "another node", func(s *fakeSite) {
		s.succeeds(good)
		s.moveTo("p2")
		s.refuses(request{}, "already failed over to point 10 at node p1")
		s.refuses(request{Groups: []string{"gw"}}, "already left")
		s.succeeds(request{Force: true, Dir: s.dir}, "clone 10") // and not the rejected newest point
	})

	scenario(t, "two nodes at once", func(s *fakeSite) {
		s.at("record shop", func() { s.shop.Machine.Live.Node, s.shop.Machine.Live.Disks = "p2", []*rpc.MachineDisk{{Path: "/x"}} })
		s.refuses(request{}, "at node p2", "fence shop")
	})

	scenario(t, "another node finishes a bare fence", func(s *fakeSite) {
		s.fail("record shop", errInjected)
		s.refuses(request{}, "injected", "fence shop")
		s.moveTo("p2")
		s.succeeds(request{}, "detach db", "detach log")
	})

	scenario(t, "another point while it runs", func(s *fakeSite) {
		qemu := s.runOn(s.succeeds(request{}).Disks[0].Place)
		s.refuses(good, "is running at node p1")
		s.must(qemu.Close())
		s.succeeds(good, "clone 10")
	})

	scenario(t, "protected again with new standby disks", func(s *fakeSite) {
		s.succeeds(request{})
		s.takeBack()
		s.shop.Machine.Kind = api.SourceServer
		s.attach(s.shop, idOf("shopdb"), "db", "/new")
		s.succeeds(request{Without: []string{"log"}}, "fence shop", "detach db")
	})

	scenario(t, "during a failback", func(s *fakeSite) {
		failback := gate.Op{Kind: gate.MachineFailback, Subject: describe.UUID(s.shop.GetGroup()), Target: "shop"}
		s.gate.Watch(func() []gate.Op { return []gate.Op{failback} })
		s.refuses(request{}, "part of a failback")
		s.succeeds(request{Force: true})
	})
}

func TestRepeatReturnsTheSameDisks(t *testing.T) {
	for name, event := range map[string]func(*fakeSite){
		"cluster was recovered": func(s *fakeSite) { s.shop.Term = 1 << 32 },
		"protected again":       func(s *fakeSite) { s.takeBack(); s.commit(s.shop); s.shop.Machine.Kind = api.SourceVM },
	} {
		for _, in := range []request{{At: "good"}, {Force: true}, {At: api.LatestPoint}} {
			scenario(t, name, func(s *fakeSite) {
				first := s.succeeds(in)
				event(s)
				in.Groups = []string{"shop"}
				if got := s.succeeds(in); s.changes != nil || got.Point != first.Point || !reflect.DeepEqual(got.Destination(), first.Destination()) {
					s.t.Errorf("%+v after %q, want %+v", got, s.changes, first)
				}
			})
		}
	}
}

func TestWatch(t *testing.T) {
	scenario(t, "a failover from before the upgrade", func(s *fakeSite) {
		s.tooOld = true
		want := s.succeeds(request{At: "good"}).Clone.Name
		s.tooOld, s.host = false, "kvm1"
		s.watch(s.t.Context(), nil, autostarter{})
		if live := s.shop.Machine.GetLive(); live.GetClone() != want || !live.Running || !live.Point.Chosen {
			s.t.Error(live)
		}
	})

	scenario(t, "a former place", func(s *fakeSite) {
		s.succeeds(request{})
		s.takeBack()
		m, path := s.shop.Machine, filepath.Join(s.dir, "db")
		m.Live, m.Former = nil, []*rpc.MachinePlace{m.Live}
		qemu := s.runOn(path)

		if s.watch(s.t.Context(), nil, autostarter{}); !m.Former[0].Running {
			s.t.Error("the second copy is not reported")
		}

		s.must(qemu.Close())
		if s.watch(s.t.Context(), nil, autostarter{}); m.Former[0].Running {
			s.t.Error("the second copy is still reported")
		}

		s.attach(s.shop, idOf("shopdb"), "db", path)
		if s.watch(s.t.Context(), nil, autostarter{}); len(m.Former) > 0 {
			s.t.Error("a standby disk is still a place")
		}
	})
}
