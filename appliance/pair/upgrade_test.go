package pair

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/appliance/pair/link"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/target/release"
)

func TestKeyedGatewayRefusesAnEarlierPartner(t *testing.T) {
	keyed := false
	s := &Supervisor{opt: Options{IsKeyed: func() bool { return keyed }}}
	earlier, same := &hello{Version: "0.8.0"}, &hello{Version: release.Current, Release: release.Greeting}
	if err := s.checkHello(earlier); err != nil {
		t.Errorf("without a key: %v", err)
	}

	keyed = true
	if err := s.checkHello(earlier); !errors.Is(err, release.ErrIncompatible) || s.checkHello(same) != nil {
		t.Errorf("with a key: %v and %v", err, s.checkHello(same))
	}
}

func TestPartnerMayGoBackUnlessItSaysOtherwise(t *testing.T) {
	s, seen := &Supervisor{}, &snapshot{}
	s.seen.Store(seen)
	expect := func(when string, want bool) {
		t.Helper()
		if s.PartnerMayGoBack() != want {
			t.Errorf("%s: want %v", when, want)
		}
	}

	expect("single", false)
	seen.state.Key = link.Key{1}
	seen.state.Record.State, seen.state.Partner.ID = vote.Diverged, link.ID{1}
	expect("unreachable", true)

	seen.session = &session{}
	seen.session.hello.Store(&hello{Release: release.Greeting})
	expect("on trial", true)
	seen.session.hello.Store(&hello{Release: release.Greeting, Settled: true})
	expect("settled", false)
}
