package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

const jsonScript = "testdata/json/walk.txtar"

// TestEveryCommandPrintsJSON runs each command that accepts --json against real daemons.
//
//weir:no-race
//weir:extra
func TestEveryCommandPrintsJSON(t *testing.T) {
	testenv.Need(t, "mkfs.ext4", "qemu-io")
	p := scriptParams()
	p.Files, p.ContinueOnError = []string{jsonScript}, true
	p.Cmds["jsonerror"] = printsJSONError
	p.Cmds["json"] = func(ts *testscript.TestScript, neg bool, args []string) {
		testenv.Progress(t, "weir %s", args[0])
		printsJSON(ts, neg, args)
	}
	testscript.Run(t, p)
}

func TestJSONScriptHasEveryCommand(t *testing.T) {
	script, err := os.ReadFile(jsonScript)
	if err != nil {
		t.Fatal(err)
	}

	root, covered := newRoot(io.Discard, io.Discard), map[*cobra.Command]bool{}
	for line := range strings.Lines(string(script)) {
		if words := strings.Fields(line); slices.Contains(words, "--json") && words[0] != "#" {
			start := slices.IndexFunc(words, func(w string) bool { c, _, _ := root.Find([]string{w}); return c != root })
			c, _, _ := root.Find(words[start:])
			covered[c] = true
		}
	}

	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		if c.Flag("json") != nil && !c.HasSubCommands() && !covered[c] {
			t.Errorf("%s accepts --json, but %s does not run it", c.CommandPath(), jsonScript)
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}

	walk(root)
}

// printsJSON is the script command "json args...". weir must succeed and print exactly one JSON
// object or list.
func printsJSON(ts *testscript.TestScript, neg bool, args []string) {
	exits(ts, neg, append([]string{"0"}, args...))
	if out := ts.ReadFile("stdout"); !json.Valid([]byte(out)) || !strings.ContainsAny(out[:1], "{[") {
		ts.Fatalf("the output is not a JSON object or list")
	}
}

// printsJSONError is the script command "jsonerror args...". weir must fail, and print only a
// problem on the standard error.
func printsJSONError(ts *testscript.TestScript, _ bool, args []string) {
	var p api.Problem
	if ts.Exec("weir", args...) == nil || ts.ReadFile("stdout") != "" || json.Unmarshal([]byte(ts.ReadFile("stderr")), &p) != nil || p.Detail == "" {
		ts.Fatalf("weir did not fail with a JSON problem")
	}
}

// jsonField is the script command "field VARIABLE STEP...". It stores a value from the last output.
// Each step is a key or an index.
func jsonField(ts *testscript.TestScript, _ bool, args []string) {
	value := json.RawMessage(ts.ReadFile("stdout"))
	for _, step := range args[1:] {
		var list []json.RawMessage
		var object map[string]json.RawMessage
		if i, err := strconv.Atoi(step); err == nil && json.Unmarshal(value, &list) == nil && i < len(list) {
			value = list[i]
		} else if json.Unmarshal(value, &object) == nil && object[step] != nil {
			value = object[step]
		} else {
			ts.Check(fmt.Errorf("no %q in %s", step, value))
		}
	}

	var text string
	ts.Check(json.Unmarshal(value, &text))
	ts.Setenv(args[0], text)
}

// TestRemainingCommandsPrintJSON covers commands that fail in the script, because it lacks a
// bucket, more nodes, a long job or a pair.
func TestRemainingCommandsPrintJSON(t *testing.T) {
	daemon := answering(t, api.Status{Store: &api.Store{Bucket: &api.Bucket{}}})
	for _, command := range []string{"cluster bucket", "cluster transfer p2", "cluster remove p2", "cluster replace p2", "job cancel 1", "pin release 1",
		"pair init", "pair remove"} {
		var out, errOut strings.Builder
		if code := run(append(strings.Fields(command), "--json", "--admin", daemon), &out, &errOut); code != 0 || !json.Valid([]byte(out.String())) {
			t.Errorf("weir %s: exit code %d, output %q, errors %q", command, code, &out, &errOut)
		}
	}
}
