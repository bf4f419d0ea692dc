package failover

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/replicate/rpc"
)

var errInjected = errors.New("injected failure")

// Each of these requests is refused before anything has changed.
func TestRefusals(t *testing.T) {
	contact := func(state string) func(*fakeSite) { return func(s *fakeSite) { s.shop.Contact.State = state } }
	noDisk := func(s *fakeSite) { s.disks = s.disks[1:] }
	partial := func(s *fakeSite) { s.shop.Volumes[0].Partial = true }
	newDisk := request{Disks: map[string]string{"db": "/new"}}
	for _, c := range []struct {
		name  string
		setUp func(*fakeSite)
		in    request
		want  string
	}{
		{"at a gateway", func(s *fakeSite) { s.proc.Role = api.RoleGateway }, request{}, "runs on a provider node"},
		{"removed node", func(s *fakeSite) { s.down = errInjected }, request{}, "injected"},
		{"no leader", func(s *fakeSite) { s.leader = "" }, request{}, "no leader"},
		{"gateway online", contact(api.GatewayHeard), newDisk, "was online"},
		{"gateway unknown", contact(api.GatewayUnknown), request{}, "not known whether"},
		{"cut over", contact(api.GatewayMoved), request{}, "was cut over"},
		{"all groups have left", contact(api.GatewayMoved), request{Groups: []string{"gw"}, Force: true}, "already left"},
		{"two groups of one name", func(s *fakeSite) { s.addGroup("old", "x").Name = "shop" }, request{}, "2 groups are called"},
		{"no disk", noDisk, request{}, "no usable standby disk"},
		{"another group has no disk", func(s *fakeSite) { s.addGroup("web", "x"); s.disks = s.disks[:2] }, request{Groups: []string{"gw"}}, "no usable standby disk"},
		{"disk in conflict", func(s *fakeSite) { s.disks[0].State = api.DiskConflict }, request{}, "in state conflict"},
		{"disk of another group", func(s *fakeSite) { s.disks[0].GroupID = "other" }, request{}, "no usable standby disk"},
		{"first sync", partial, request{}, "first sync"},
		{"first sync at the point", partial, request{At: "good"}, "first sync"},
		{"relative path", noDisk, request{Disks: map[string]string{"db": "new"}}, "not an absolute path"},
		{"unknown volume", nil, request{Without: []string{"typo"}}, `volume "typo"`},
		{"volume of two groups", func(s *fakeSite) { s.addGroup("web", "db") }, request{Groups: []string{"gw"}, Without: []string{"db"}}, "each have a volume"},
		{"point of an unknown group", nil, request{Points: map[string]string{"typo": "good"}}, "not the UUID"},
		{"unknown point", nil, request{At: "typo"}, "no such point"},
		{"snapshot named like a time", func(s *fakeSite) { s.points[2].Name = "14:00" }, request{At: "14:00", Time: time.Unix(15, 0)}, "also the name"},
		{"no volume left", nil, request{At: "good", Without: []string{"db", "log"}}, "no volume to start from"},
		{"no directory", func(s *fakeSite) { s.disks, s.proc.Config.DiskPlaces = nil, []string{"/dev"} }, request{At: "good"}, "no directory"},
		{"unusable destination", func(s *fakeSite) { s.fail("check clone", errInjected) }, request{At: "good"}, "injected"},
		{"unusable destination in a dry run", func(s *fakeSite) { s.fail("check clone", errInjected) }, request{At: "good", DryRun: true}, "injected"},
		{"no place for the record", func(s *fakeSite) { s.must(os.WriteFile(recordsDir(s.proc.Config.Data), nil, 0o600)) }, request{}, "not a directory"},
		{"gateway returns before the fence", func(s *fakeSite) { s.at("check clone", func() { s.shop.Contact.State = api.GatewayHeard }) }, request{At: "good"}, "was online"},
		{"new holder at the fence", func(s *fakeSite) { s.at("fence shop", s.takeBack) }, request{}, "another holder"},
	} {
		scenario(t, c.name, func(s *fakeSite) {
			if c.setUp != nil {
				c.setUp(s)
			}
			s.refuses(c.in, c.want)
		})
	}
}

func TestFence(t *testing.T) {
	scenario(t, "dry run and force", func(s *fakeSite) {
		s.shop.Contact.State = api.GatewayHeard
		if _, err := s.try(request{DryRun: true, Force: true}); err != nil || s.changes != nil {
			s.t.Fatal(err, s.changes)
		}
		s.succeeds(request{Force: true}, "fence shop", "detach db", "detach log")
	})

	scenario(t, "repeated", func(s *fakeSite) {
		s.succeeds(request{})
		if got := s.succeeds(request{}); s.changes != nil || len(got.Disks) != 2 {
			s.t.Error(got, s.changes)
		}
	})

	scenario(t, "all groups before any disk", func(s *fakeSite) {
		s.addGroup("web", "x")
		s.fail("compare db", errInjected)
		s.refuses(request{Groups: []string{"gw"}}, "gw/web is complete", "fence shop", "fence web", "detach x")
	})

	scenario(t, "new disk has foreign data", func(s *fakeSite) {
		s.at("open db", func() { s.disks[2].State = api.DiskConflict })
		s.refuses(request{Disks: map[string]string{"db": "/new"}}, "no usable standby disk", "add db refuse")
	})

	scenario(t, "one failover at a time", func(s *fakeSite) {
		var second error
		_, err := s.Failover(s.t.Context(), api.FailoverRequest{Group: "gw/shop"}, func(p api.Progress) {
			if p.What == stepFence {
				_, second = s.try(request{At: "good"})
			}
		})
		if err != nil || second == nil || len(s.served) > 0 {
			s.t.Error(err, second, s.changes)
		}
	})

	scenario(t, "another failover ends first", func(s *fakeSite) {
		s.at("find point", func() {
			s.mu.Unlock()
			defer s.mu.Lock()
			s.succeeds(request{At: "20"})
			s.host = "kvm1"
		})
		s.refuses(request{At: "good"}, "kvm1 is running", "fence shop", "clone 20")
	})
}

// A disk is handed out only if it is known to hold the newest point.
func TestRelease(t *testing.T) {
	scenario(t, "disk differs", func(s *fakeSite) {
		s.fail("compare log", errInjected)
		s.refuses(request{}, "injected", "fence shop")
		s.fail("compare log", errInjected)
		s.succeeds(request{SkipCompare: true}, "detach db", "detach log")
	})

	scenario(t, "disk is behind", func(s *fakeSite) {
		s.at("fence shop", func() { s.commit(s.shop) })
		s.refuses(request{}, "not ready", "fence shop")
	})

	scenario(t, "disk fails after the fence", func(s *fakeSite) {
		s.at("fence shop", func() { s.disks[0].State = "failed" })
		s.refuses(request{}, "no usable standby disk", "fence shop")
	})

	scenario(t, "taken back after the fence", func(s *fakeSite) {
		s.at("fence shop", func() { s.at("status", s.takeBack) })
		s.refuses(request{}, "has taken the group", "fence shop")
	})

	scenario(t, "taken back during the comparison", func(s *fakeSite) {
		s.at("compare log", s.takeBack)
		s.refuses(request{}, "has taken the group", "fence shop")
	})

	scenario(t, "detached during the comparison", func(s *fakeSite) {
		s.at("compare log", func() { s.disks = s.disks[1:] })
		s.refuses(request{}, "detached in the meantime", "fence shop")
	})

	scenario(t, "written during the comparison", func(s *fakeSite) {
		s.at("compare log", func() { s.disks[0].State = api.DiskConflict })
		s.refuses(request{}, "another program", "fence shop")
	})

	scenario(t, "reply is lost", func(s *fakeSite) {
		s.fail("detached db", errInjected)
		s.refuses(request{}, "injected", "fence shop", "detach db")
		s.succeeds(request{}, "detach log")
	})

	scenario(t, "refused and detached by hand", func(s *fakeSite) {
		s.fail("detach db", rpc.ErrInUse)
		s.refuses(request{}, rpc.ErrInUse.Error(), "fence shop")
		s.disks = s.disks[1:]
		s.refuses(request{}, "no usable standby disk")
	})

	scenario(t, "recorded, found different and detached by hand", func(s *fakeSite) {
		s.fail("detach db", errInjected)
		s.refuses(request{}, "injected", "fence shop")
		s.fail("compare db", errInjected)
		s.refuses(request{}, "injected")
		s.disks = s.disks[1:]
		s.refuses(request{}, "no usable standby disk")
	})

	scenario(t, "disks of an earlier failover", func(s *fakeSite) {
		s.tooOld = true
		s.succeeds(request{})
		s.shop.Term += 2
		s.refuses(request{Instant: true}, "already failed over to "+filepath.Join(s.dir, "db"))
		s.refuses(request{Force: true}, "no usable standby disk")
	})
}

func TestClone(t *testing.T) {
	good := request{At: "good"}
	scenario(t, "repeated", func(s *fakeSite) {
		first := s.succeeds(good, "fence shop", "clone 10")
		for _, in := range []request{good, {}} {
			if got := s.succeeds(in); s.changes != nil || got.Clone.Name != first.Clone.Name || len(got.Disks) > 0 {
				s.t.Error(got, s.changes)
			}
		}
	})

	scenario(t, "machine is running", func(s *fakeSite) {
		first := s.succeeds(good)
		s.host = "kvm1"
		s.refuses(request{At: "20"}, "kvm1 is running")
		s.host = ""
		if s.succeeds(request{At: "20"}, "clone 20").Clone.Name == first.Clone.Name {
			s.t.Error("the clone's name is used again")
		}
	})

	scenario(t, "deleted before it was filled", func(s *fakeSite) {
		place := s.succeeds(good).Clone.Volumes[0].Place
		s.must(os.WriteFile(place, []byte("writes"), 0o600))
		clear(s.served)
		if got := s.listed(); got.State != api.FailoverFenced {
			s.t.Error(got)
		}
		if s.succeeds(request{}, "clone 10").Clone.Volumes[0].Place == place {
			s.t.Error("the file is used again")
		}
	})

	scenario(t, "interrupted", func(s *fakeSite) {
		s.fail("cloned", errInjected)
		s.refuses(good, "injected", "fence shop", "clone 10")
		s.ResumeFills()
		s.finishFills()
		if c := s.listed().Clone; c == nil || !c.Filled {
			s.t.Error(c)
		}
	})

	scenario(t, "complete only once that is recorded", func(s *fakeSite) {
		s.served[s.succeeds(good).Clone.Name].Filled = true
		if s.listed().Clone.Filled {
			s.t.Error("the operator is told to delete the only evidence of the fill")
		}
		s.finishFills()
		clear(s.served)
		if got := s.succeeds(good); s.changes != nil || !got.Clone.Filled {
			s.t.Error(got, s.changes)
		}
	})

	scenario(t, "taken back", func(s *fakeSite) {
		s.at("fence shop", func() { s.at("status", s.takeBack) })
		s.refuses(good, "has taken the group", "fence shop")
	})

	scenario(t, "point arrives before the fence", func(s *fakeSite) {
		s.disks = nil
		s.at("fence shop", func() { s.commit(s.shop) })
		s.succeeds(request{Instant: true, Dir: s.dir}, "fence shop", "clone 40")
	})

	scenario(t, "volume name is a path", func(s *fakeSite) {
		s.shop.Volumes[0].Name = "../db"
		if place := s.succeeds(good).Clone.Volumes[0].Place; filepath.Dir(place) != s.dir {
			s.t.Error(place)
		}
	})

	scenario(t, "no NBD server", func(s *fakeSite) {
		s.noNBD = true
		s.refuses(good, "not ready", "fence shop", "clone 10")
		s.finishFills()
		s.succeeds(good, "delete clone")
	})
}

func TestNewDisksMustFit(t *testing.T) {
	available := func(s *fakeSite, n int64) {
		s.space = func(path string) reserve.Space {
			return reserve.Space{
				Path: path,
				Size: 300 << 20,
				Free: 100<<20 + n,
			}
		}
	}

	scenario(t, "clones of two groups", func(s *fakeSite) {
		s.addGroup("web", "x")
		available(s, 1<<20)
		for _, dryRun := range []bool{true, false} {
			s.refuses(request{Groups: []string{"gw"}, At: "good", DryRun: dryRun, Force: true}, "needs 1.5 MiB")
		}
		s.succeeds(request{At: "good"})
		available(s, 0)
		s.succeeds(request{At: "good"})
	})

	scenario(t, "standby disk", func(s *fakeSite) {
		available(s, 0)
		s.refuses(request{Disks: map[string]string{"db": filepath.Join(s.dir, "new")}}, "needs 512 KiB")
		s.succeeds(request{Disks: map[string]string{"db": s.disks[0].Place}})
	})
}

func TestLostRangesAreNamed(t *testing.T) {
	known, found := api.VolumeRange{Volume: "db", Off: 4096, Len: 512}, api.VolumeRange{Volume: "log", Len: 4096}
	expect := func(s *fakeSite, f api.Failover, want ...api.VolumeRange) {
		s.t.Helper()
		if !slices.Equal(f.LostRanges, want) {
			s.t.Errorf("lost: %v, want %v", f.LostRanges, want)
		}
	}

	scenario(t, "clone", func(s *fakeSite) {
		s.lostAtPoints = api.VolumeRanges{known}
		dry, err := s.try(request{At: "good", DryRun: true})
		s.must(err)
		expect(s, dry[0], known)
		expect(s, s.succeeds(request{At: "good"}), known)
		s.lostInFill = api.VolumeRanges{known, found}
		expect(s, s.listed(), known, found)
		s.finishFills()
		s.served, s.lostInFill, s.points = nil, nil, nil
		expect(s, s.listed(), known, found)
	})

	scenario(t, "standby disk", func(s *fakeSite) {
		s.disks[0].Lost = []api.Range{{Off: known.Off, Len: known.Len}}
		expect(s, s.succeeds(request{}), known)
	})
}
