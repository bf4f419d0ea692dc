//weir:race-soak-only
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/tests/testenv"
)

// TestMain lets the scripts run this binary as weir.
func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"weir": main})
}

//weir:extra
func TestScripts(t *testing.T) {
	p := scriptParams()
	p.Dir = "testdata"
	setUp := p.Setup
	p.Setup = func(e *testscript.Env) error { // All scripts start as subtests at once, and then wait for their turn.
		testenv.Progress(t, "starting %s", filepath.Base(e.WorkDir))
		return setUp(e)
	}
	testscript.Run(t, p)
}

func scriptParams() testscript.Params {
	return testscript.Params{
		Setup: func(e *testscript.Env) error {
			e.Setenv("XDG_CACHE_HOME", e.WorkDir+"/cache")
			e.Setenv("HOME", e.WorkDir)
			e.Setenv(testenv.LeafKeyVariable, testenv.LeafKey(filepath.Base(e.WorkDir)))
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"exits":         exits,
			"ready":         ready,
			"opening":       opening,
			"jsonhas":       jsonHas,
			"where":         where,
			"tells":         tells,
			"field":         jsonField,
			"startfailback": startFailback,
		},
	}
}

// exits CODE args... runs weir and requires exactly this exit code.
func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE args...")
	}
	err := ts.Exec("weir", args[1:]...)
	code := "0"
	if err != nil {
		code = strings.TrimPrefix(err.Error(), "exit status ")
	}
	if code != args[0] {
		ts.Fatalf("weir %s: exit code %s, want %s", strings.Join(args[1:], " "), code, args[0])
	}
}

// ready DIR waits until a daemon in the background has written its addresses below DIR and has
// finished starting.
func ready(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: ready DIR")
	}
	waitFor(ts, ts.MkAbs(args[0]+"/run/addresses.json"))
	eventually(ts, func() error {
		var out strings.Builder
		if run([]string{"status", "--json", "--data", ts.MkAbs(args[0])}, &out, &out); strings.Contains(out.String(), `"starting"`) {
			return fmt.Errorf("the daemon in %s is still starting", args[0])
		}
		return nil
	})
}

// opening DIR GROUP waits until a gateway in the background lists GROUP, which may still be
// starting.
func opening(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: opening DIR GROUP")
	}
	eventually(ts, func() error {
		var out strings.Builder
		if run([]string{"group", "show", args[1], "--data", ts.MkAbs(args[0])}, &out, &out) != 0 {
			return fmt.Errorf("the gateway in %s does not show group %s: %s", args[0], args[1], &out)
		}
		return nil
	})
}

// startFailback DIR GROUP starts a direct failback through the API, as a program does.
func startFailback(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: startfailback DIR GROUP")
	}

	d, err := client.New(client.Options{Data: ts.MkAbs(args[0])})
	ts.Check(err)
	defer d.Close()

	_, err = client.Do(context.Background(), d, calls.StartFailback, calls.StartFailback.At(calls.ToGroup[api.FailbackStart]{}, args[1:]))
	ts.Check(err)
}

// jsonHas FIELD checks that the latest standard output is a JSON object, or a list of them, with
// FIELD.
func jsonHas(ts *testscript.TestScript, neg bool, args []string) {
	var v any
	if err := json.Unmarshal([]byte(ts.ReadFile("stdout")), &v); err != nil {
		ts.Fatalf("not JSON: %v", err)
	}
	if list, ok := v.([]any); ok && len(list) > 0 {
		v = list[0]
	}
	m, ok := v.(map[string]any)
	if _, has := m[args[0]]; !ok || !has {
		ts.Fatalf("no field %q", args[0])
	}
}

func TestExitCodes(t *testing.T) {
	for err, want := range map[error]int{
		nil:                                      exit.OK,
		api.ErrTimeout:                           exit.Timeout,
		api.ErrDiffers:                           exit.Differs,
		api.ErrNotFound:                          exit.NotFound,
		fmt.Errorf("x: %w", api.ErrConflict):     exit.Conflict,
		os.ErrClosed:                             exit.Failed,
		error(api.ProblemOf(api.ErrUnavailable)): exit.Unavailable,
	} {
		if got := exit.Code(err); got != want {
			t.Errorf("%v: exit code %d, want %d", err, got, want)
		}
	}
}

// TestHelp checks that every command has a description.
func TestHelp(t *testing.T) {
	var out bytes.Buffer
	root := newRoot(&out, &out)
	for _, c := range root.Commands() {
		if c.Short == "" {
			t.Errorf("%s says nothing about itself", c.Name())
		}
		for _, sub := range c.Commands() {
			if sub.Short == "" {
				t.Errorf("%s %s says nothing about itself", c.Name(), sub.Name())
			}
		}
	}

	if code := run([]string{"--help"}, &out, &out); code != exit.OK || !strings.Contains(out.String(), "Exit codes:") {
		t.Errorf("--help exits with %d: %s", code, &out)
	}
}
