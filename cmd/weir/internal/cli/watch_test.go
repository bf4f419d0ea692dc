package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// watching runs a watch whose command returns each of looks in turn, until they are used up.
func watching(t *testing.T, asJSON bool, out *bytes.Buffer, looks ...any) (stderr string, err error) {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	var errOut bytes.Buffer

	n := 0
	w := &watcher{
		every: watchFastest,
		command: func(c *cobra.Command, _ []string) error {
			if n++; n > len(looks) {
				stop()
				return c.Context().Err()
			}
			if err, ok := looks[n-1].(error); ok {
				return err
			}
			return output.Print(c, asJSON, looks[n-1], func(p *output.Printer) { p.Line("look %v", looks[n-1]) })
		},
	}

	c := &cobra.Command{Use: "x", SilenceUsage: true, SilenceErrors: true, Args: cobra.NoArgs, RunE: w.run}
	c.Flags().DurationVar(&w.every, "watch", watchFastest, "")
	c.Flags().Bool("json", asJSON, "")
	c.SetOut(out)
	c.SetErr(&errOut)
	c.SetArgs([]string{"--watch=100ms", fmt.Sprintf("--json=%v", asJSON)})
	err = c.ExecuteContext(ctx)
	return errOut.String(), err
}

// With --json every refresh is one line.
func TestWatchJSON(t *testing.T) {
	var out bytes.Buffer
	type v struct {
		A int      `json:"a"`
		B []string `json:"b"`
	}

	stderr, err := watching(t, true, &out, v{A: 1, B: []string{"x  y"}}, api.ErrUnavailable, api.ErrUnavailable, v{A: 2})
	if err != nil || strings.Count(stderr, "\n") != 1 {
		t.Errorf("%v, stderr %q: an interruption is said once", err, stderr)
	}

	lines := strings.Split(strings.TrimSuffix(out.String(), "\n"), "\n")
	if len(lines) != 2 || lines[0] != `{"a":1,"b":["x  y"]}` || !json.Valid([]byte(lines[1])) {
		t.Errorf("%q", lines)
	}
}

// Any error on the first refresh ends the watch with its exit code. Later, only errors other than
// an interruption do.
func TestWatchEnds(t *testing.T) {
	for what, looks := range map[string][]any{"first": {api.ErrUnavailable}, "later": {1, api.ErrUnavailable, 2, api.ErrNotFound}} {
		var out bytes.Buffer
		_, err := watching(t, false, &out, looks...)
		if want := looks[len(looks)-1]; err != want {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
		if what == "later" && out.String() != "look 1\n\nlook 2\n" {
			t.Errorf("%q", &out)
		}
	}
}

// A screen never exceeds the terminal, so that each redraw covers the previous one.
func TestScreenFits(t *testing.T) {
	s := &screen{width: 10, height: 5, terminal: true}
	for i := range 9 {
		fmt.Fprintf(s, "%d äöü 456789abc\n", i)
	}
	var out bytes.Buffer
	s.draw(&out, false)
	got := strings.NewReplacer(cursorHome, "", clearToRight, "", clearBelow, "").Replace(out.String())
	if want := "0 äöü 456…\n1 äöü 456…\n2 äöü 456…\nand 6 mor…\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
