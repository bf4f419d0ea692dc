package pair

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/target/release"
)

func TestPartnerWithoutGreetingIsRefused(t *testing.T) {
	if err := (&hello{Version: "0.8.0"}).checkRelease(); !errors.Is(err, release.ErrIncompatible) {
		t.Errorf("%v, want %v", err, release.ErrIncompatible)
	}
	if err := (&hello{Release: release.Greeting}).checkRelease(); err != nil {
		t.Error(err)
	}
}
