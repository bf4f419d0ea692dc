package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/target/release"
)

// answering starts a fake daemon that answers every request with v, or with a problem if v is an
// error.
func answering(t *testing.T, v any) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(release.Header, release.Greeting)
		if err, ok := v.(error); ok {
			p := api.ProblemOf(err)
			w.Header().Set("Content-Type", api.ProblemMediaType)
			w.WriteHeader(p.Status)
			v = p
		}
		_ = json.NewEncoder(w).Encode(v)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// Each error from a daemon ends the command with the matching exit code and the reason.
func TestExitCodesOverTheWire(t *testing.T) {
	for _, x := range []struct {
		err  error
		code int
	}{
		{api.ErrInvalid, exit.Usage}, {api.ErrTooLarge, exit.Usage}, {api.ErrUnavailable, exit.Unavailable}, {api.ErrTooMany, exit.Unavailable},
		{api.ErrNotFound, exit.NotFound}, {api.ErrConflict, exit.Conflict}, {api.ErrStale, exit.Conflict}, {api.ErrKeyReused, exit.Conflict},
		{api.ErrDiffers, exit.Differs}, {api.ErrTimeout, exit.Timeout}, {api.ErrUnauthorized, exit.Denied}, {api.ErrForbidden, exit.Denied},
		{api.ErrUnsupported, exit.Failed}, {api.ErrInternal, exit.Failed}, {os.ErrClosed, exit.Failed},
	} {
		for _, command := range []string{"status", "volume show v", "volume resize v 8M", "snapshot delete v@1", "disk list --json", "job wait 1"} {
			var out, errOut bytes.Buffer
			args := append(strings.Fields(command), "--admin", answering(t, fmt.Errorf("%w: because", x.err)))
			if code := run(args, &out, &errOut); code != x.code || !strings.Contains(errOut.String(), "because") || out.Len() > 0 {
				t.Errorf("weir %s, the daemon answers %v: exit code %d, want %d; stdout %q, stderr %q", command, x.err, code, x.code, &out, &errOut)
			}
		}
	}
}

// The exit code of weir status --check reports the health.
func TestExitCodeOfHealth(t *testing.T) {
	for state, want := range map[string]int{
		api.HealthOK:       exit.OK,
		api.HealthStarting: exit.Unhealthy,
		api.HealthDegraded: exit.Unhealthy,
		api.HealthFailed:   exit.Unhealthy,
		api.HealthStopping: exit.Unhealthy,
	} {
		for flags, want := range map[string]int{"": exit.OK, "--check": want, "--check --json": want} {
			var out, errOut bytes.Buffer
			args := append(strings.Fields("status "+flags), "--admin", answering(t, api.Status{Health: api.Health{State: state}}))
			if code := run(args, &out, &errOut); code != want || out.Len() == 0 {
				t.Errorf("%s %s: exit code %d, want %d: %s", state, flags, code, want, &errOut)
			}
		}
	}
}

// The guide and --help name every exit code.
func TestExitCodesAreDocumented(t *testing.T) {
	b, err := os.ReadFile("../../docs/reference/commands.md")
	if err != nil {
		t.Fatal(err)
	}

	for code := exit.OK; code <= exit.Interrupted; code++ {
		if code > exit.Unhealthy && code < exit.Interrupted {
			continue
		}
		if !bytes.Contains(b, fmt.Appendf(nil, "\n| %d | ", code)) {
			t.Errorf("the guide does not say what exit code %d is", code)
		}
		if !strings.Contains(exit.Help, fmt.Sprintf("%d ", code)) {
			t.Errorf("--help does not say what exit code %d is", code)
		}
	}
}

// With --json, an error goes to the standard error in the API's problem format. That includes usage
// errors.
func TestErrorsAsJSON(t *testing.T) {
	for command, want := range map[string]api.Problem{
		"volume show v --json": {
			Type:   "urn:weir:problem:not-found",
			Status: 404,
			Detail: "not found: because",
			Action: "look",
		},
		"volume show --json": {Type: "urn:weir:problem:invalid", Status: 400},
	} {
		var out, errOut bytes.Buffer
		daemon := answering(t, api.Advise(fmt.Errorf("%w: because", api.ErrNotFound), "look"))
		run(append(strings.Fields(command), "--admin", daemon), &out, &errOut)
		var got api.Problem
		if err := json.Unmarshal(errOut.Bytes(), &got); err != nil || got.Type != want.Type || got.Status != want.Status || out.Len() > 0 {
			t.Errorf("weir %s: %s, %v; want %+v", command, &errOut, err, want)
		}
		if want.Detail != "" && (got.Detail != want.Detail || got.Action != want.Action) {
			t.Errorf("weir %s: %+v, want %+v", command, got, want)
		}
	}
}

// streaming is a daemon that answers every long call with the result v.
func streaming(t *testing.T, v any) string {
	t.Helper()
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(release.Header, release.Greeting)
		fmt.Fprintf(w, "event: result\ndata: %s\n\n", b)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// A node that could not be read is not damage.
func TestExitCodeOfScrub(t *testing.T) {
	unread, damaged := api.ScrubNode{Error: "unreachable"}, api.ScrubNode{Damages: []api.ScrubDamage{{}}}
	for _, c := range []struct {
		result api.ScrubResult
		want   int
	}{
		{api.ScrubResult{Sound: true, Nodes: []api.ScrubNode{{}}}, exit.OK},
		{api.ScrubResult{Nodes: []api.ScrubNode{{}, unread}}, exit.Unavailable},
		{api.ScrubResult{Nodes: []api.ScrubNode{unread, damaged}}, exit.Differs},
		{api.ScrubResult{Nodes: []api.ScrubNode{unread}, Volumes: []api.ScrubVolume{{LostBytes: 4096}}}, exit.Differs},
	} {
		var out bytes.Buffer
		if code := run([]string{"scrub", "--admin", streaming(t, c.result)}, &out, &out); code != c.want {
			t.Errorf("exit code %d, want %d: %s", code, c.want, &out)
		}
	}
}

// Ctrl-C is not a timeout, and the command says what becomes of its operation.
func TestInterrupt(t *testing.T) {
	for command, want := range map[string]string{
		"volume list":                       "weir: interrupted\n",
		"migrate cutover main":              "rolled back",
		"volume move web --group shop":      "undone",
		"migrate cutover web":               "weir migrate status web\n",
		"migrate cutover --plan shop":       "A planned move",
		"migrate start --group web":         "weir migrate abort web\n",
		"group takeover web":                "weir group show web\n",
		"snapshot create web@noon":          "weir snapshot list web\n",
		"snapshot create noon --group shop": "weir snapshot list --group shop\n",
		"failback gw1":                      "weir failback gw1 --status\n",
		"failback --plan shop":              "weir failback --plan shop --status\n",
		"job wait 7":                        "weir job show 7\n",
		"job wait 1 --json":                 `"type":"urn:weir:problem:interrupted"`,
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		done := make(chan struct{})
		daemon := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			cancel(errors.New("interrupt signal received"))
			<-done
		}))

		var out bytes.Buffer
		code := execute(ctx, append(strings.Fields(command), "--admin", daemon.URL), &out, &out)
		if code != exit.Interrupted || !strings.Contains(out.String(), want) || strings.Contains(out.String(), "timed out") {
			t.Errorf("weir %s: exit code %d, output %q; want %d and %q", command, code, &out, exit.Interrupted, want)
		}

		close(done)
		daemon.Close()
	}
}
