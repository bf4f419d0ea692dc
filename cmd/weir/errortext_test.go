package main

import (
	"errors"
	"fmt"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestErrorText(t *testing.T) {
	cause := errors.New("busy")
	two := api.Steps(api.Step("finish it with", "weir migrate cutover"), api.Step("or cancel it with", "weir migrate abort"))
	const split = "busy\n      finish it with:\n        weir migrate cutover\n      or cancel it with:\n        weir migrate abort"
	for _, c := range []struct {
		err  error
		want string
	}{
		{cause, "busy"},
		{errors.New("unavailable: weir is stopping"), "unavailable: weir is stopping"},
		{errors.New(two), "finish it with:\n        weir migrate cutover\n      or cancel it with:\n        weir migrate abort"},
		{api.Advise(cause, "try again"), "busy\n      try again"},
		{api.ProblemOf(api.Advise(cause, "try again")), "busy (try again)"},
		{api.WithAdvice(cause, two), split},
		{fmt.Errorf("group a: %w", api.ProblemOf(api.WithAdvice(cause, two))), "group a: " + split},
		{api.ProblemOf(api.Advise(cause, "%s", api.Step("check", "weir status"))), "busy\n      check:\n        weir status"},
		{api.WithAdvice(cause, api.Step("check", "weir status"), "try again"), "busy\n      check:\n        weir status\n      try again"},
		{api.ProblemOf(api.Advise(errors.New(api.Step("run", "weir status")), "try again")), "run:\n        weir status\n      try again"},
	} {
		if got := errorText(c.err); got != c.want {
			t.Errorf("got:\n%s\nwant:\n%s", got, c.want)
		}
	}
}
