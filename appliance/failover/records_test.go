package failover

import (
	"bytes"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/durable/damagetest"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/tests/testenv"
)

func (s *fakeSite) records() string {
	return filepath.Join(recordsDir(s.proc.Config.Data), describe.UUID(s.shop.Group))
}

// After damage to one file, a repeated failover returns the same disks. A restart repairs the file,
// so that the other one may fail next.
func TestRecordsSurviveDamage(t *testing.T) {
	for _, how := range damagetest.Changes {
		scenario(t, string(how), func(s *fakeSite) {
			s.disks = s.disks[:1]
			s.fail("detach db", errInjected)
			s.refuses(request{Instant: true}, "injected", "fence shop", "clone 30")
			older := damagetest.Read(s.t, s.records(), 1<<20)
			s.finishFills()
			clear(s.served)
			want, err := json.Marshal(s.succeeds(request{}))
			s.must(err)

			files, rng := damagetest.Read(s.t, s.records(), 1<<20), rand.New(rand.NewPCG(testenv.Seed(t), 0))
			for _, kind := range files.Kinds() {
				for _, victim := range files.Victims(kind, how, older) {
					files.Apply(s.t, s.records(), victim, how, older, rng)
					if got, _ := json.Marshal(s.succeeds(request{})); !bytes.Equal(got, want) || s.changes != nil {
						s.t.Fatalf("%s after %q, want %s", got, s.changes, want)
					}
					s.ResumeFills()
				}
			}
		})
	}
}

func TestLostRecordAffectsOnlyItsFailover(t *testing.T) {
	for file, in := range map[string]request{releasedFile: {}, cloneFile: {At: "good"}} {
		scenario(t, file, func(s *fakeSite) {
			s.succeeds(in)
			path := filepath.Join(s.records(), file)
			s.must(errors.Join(os.Truncate(path, 0), os.Remove(path+recordfile.BackupSuffix)))

			if got := s.listed(); got.State != api.FailoverFenced || !strings.Contains(got.Error, path) || len(got.Disks) > 0 {
				s.t.Error(got)
			}

			s.refuses(request{Force: true}, path)
			s.refuses(request{Groups: []string{"gw"}}, path)
			s.addGroup("web", "x")
			s.succeeds(request{Groups: []string{"gw"}}, "fence web", "detach x")
			s.takeBack()
			s.succeeds(request{At: "20", Dir: s.dir}, "fence shop", "clone 20")
		})
	}
}

func TestUnrecordedCloneIsNotReplaced(t *testing.T) {
	for name, forget := range map[string]func(*fakeSite){
		"recovered without a record":      func(s *fakeSite) { s.shop.Term, s.shop.Machine = s.shop.Term+1, nil },
		"only the clone's record is lost": func(s *fakeSite) { s.must(recordAt(s.records(), cloneFile).Remove(s.proc.Files)) },
		"directory is lost":               func(s *fakeSite) { s.must(os.RemoveAll(s.records())) },
	} {
		scenario(t, name, func(s *fakeSite) {
			clone := s.succeeds(request{At: "good"}).Clone.Name
			forget(s)
			s.refuses(request{}, clone)
			s.refuses(request{At: "good"}, clone)
			s.succeeds(request{At: "good", Force: true}, "clone 10")
		})
	}
}
