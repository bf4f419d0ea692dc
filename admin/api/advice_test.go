package api

import (
	"slices"
	"testing"

	"github.com/weirstor/weir/target/shell"
)

func TestAdviceLines(t *testing.T) {
	cases := map[string][]AdviceLine{
		"":                                    nil,
		"weir wait says why":                  {{"weir wait says why", false}},
		Step("run", "echo a: weir b; c"):      {{"run:", false}, {"echo a: weir b; c", true}},
		Steps(Step("a", "weir x"), "or wait"): {{"a:", false}, {"weir x", true}, {"or wait", false}},
	}

	for _, path := range []string{"/a; b", "/it's, here", `/a\`, `/"a. b`, "/a\n'; b"} {
		command := "weir disk add web raw " + shell.Word(path)
		cases[Steps(Step("add", command), "or not")] = []AdviceLine{{"add:", false}, {command, true}, {"or not", false}}
	}

	for advice, want := range cases {
		if got := AdviceLines(advice); !slices.Equal(got, want) {
			t.Errorf("%q: got %v, want %v", advice, got, want)
		}
	}
}
