package resumable

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/hubtest"
	"github.com/weirstor/weir/tests/testenv"
)

// partner is the second gateway of the pair at home.
const partner = "gw1-partner"

// Each operation of the home gateway finishes on a pair with no free byte at one member, although a
// single gateway may refuse it.
//
//weir:full-only
func TestEveryOperationWithAFullMemberOfAPair(t *testing.T) {
	if harness.InHub() == nil { // the service addresses need a network of their own
		testenv.NeedRoot(t, "create network namespaces")
		testenv.Need(t, "ip")
		binary, err := buildOnce()
		if err != nil {
			t.Fatal(err)
		}
		hubtest.Rerun(t, context.Background(), binary, "idle") // without a machine, the hub has no carrier
		return
	}

	for _, op := range operations {
		if !slices.Contains(op.daemons, home) {
			continue
		}
		for _, role := range []string{api.PairSecondary, api.PairPrimary} {
			t.Run(op.name+"/"+role, func(t *testing.T) {
				t.Parallel()
				fillMember(t, op, role)
			})
		}
	}
}

func fillMember(t *testing.T, op operation, role string) {
	s := newSite(t, home)
	commands := op.prepare(s)
	if s.vm != nil && role == api.PairPrimary {
		t.Log("protected VMs do not follow a takeover")
		return
	}

	s.addPartner()
	testenv.Progress(t, "the pair is in sync")
	if role == api.PairSecondary {
		s.fill(partner)
	} else {
		s.fill(home)
		s.followTakeover()
	}

	s.must(s.runAll(commands))
	testenv.Eventually(t, "the operation is finished", func() error { return s.verify(op.finished) })
}

// pairs counts the pairs of this process, each of which has its own service address.
var pairs atomic.Int32

// addPartner makes the home gateway the primary of a pair, and waits until that is in sync. Both
// members run in one network namespace, so they have different ports.
func (s *site) addPartner() {
	subnet := harness.HubAddress[:strings.LastIndex(harness.HubAddress, ".")]
	linkAddress := func() string {
		_, port, _ := net.SplitHostPort(testenv.Address(s.T))
		return net.JoinHostPort(harness.HubAddress, port)
	}

	s.tool("cp", "-a", s.path("certs/"+home), s.path(home+"/certs"))
	s.must(s.daemons[home].Stop())
	spec := s.daemons[home].Spec
	at := slices.Index(spec.Args, "--certs") // a pair needs them in the data directory
	spec.Args = slices.Delete(slices.Clone(spec.Args), at, at+2)
	s.launch(home, spec)

	var token api.PairToken
	in := api.PairInit{Address: fmt.Sprintf("%s.%d/24", subnet, 100+pairs.Add(1)), Link: linkAddress()}
	testenv.Eventually(s.T, "the gateway accepts a partner", func() (err error) {
		token, err = client.Do(s.Context(), s.daemons[home].Client, calls.InitPair, calls.With[api.PairInit]{Body: in})
		return err
	})

	s.mountDisk(partner)
	s.weir(partner, "pair join "+token.Token+" --link "+linkAddress())
	spec.Args = slices.Clone(spec.Args)
	spec.Args[slices.Index(spec.Args, "--iscsi")+1] = testenv.Address(s.T)
	spec.Data = s.path(partner)
	spec.Log = s.path(partner + ".log")
	s.launch(partner, spec)
	s.shows(home, "pair status", "takeover possible")
}

// followTakeover waits until the partner serves the hosts, and makes it the home gateway.
func (s *site) followTakeover() {
	testenv.Eventually(s.T, "the partner has taken over", func() error {
		st, err := s.daemons[partner].Client.Status(s.Context())
		started := len(st.Groups) > 0 && st.Health.State != api.HealthStarting
		return expect(err, "the start of the partner", started, true)
	})
	s.daemons[home] = s.daemons[partner]
}
