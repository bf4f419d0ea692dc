package partial

import (
	"errors"
	"fmt"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestFirstFailureDecidesTheKind(t *testing.T) {
	if Join(nil, nil) != nil || Is(api.ErrConflict) {
		t.Fatal("a failure was reported before any part had failed")
	}
	err := Join(nil, api.Advise(fmt.Errorf("a: %w", api.ErrConflict), "wait"), api.Advise(fmt.Errorf("b: %w", api.ErrUnavailable), "restart"),
		api.Advise(errors.New("c"), "wait"))
	p := api.ProblemOf(err)
	if !Is(err) || !errors.Is(p, api.ErrConflict) || errors.Is(err, api.ErrUnavailable) || p.Detail != "a: conflict\nb: not available now\nc" || p.Action != "wait\nrestart" {
		t.Errorf("%+v", *p)
	}
}
