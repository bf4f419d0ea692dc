package main

import (
	"os"
	"regexp"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
)

// waitFor returns when there is a file at path.
func waitFor(ts *testscript.TestScript, path string) {
	deadline := time.Now().Add(time.Minute)
	for {
		if _, err := os.Stat(path); err == nil {
			return
		}
		if time.Now().After(deadline) {
			ts.Fatalf("%s does not appear", path)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// tells PATTERN CODE args... repeats exits until the output matches: the daemon may not know a reason yet.
func tells(ts *testscript.TestScript, neg bool, args []string) {
	want := regexp.MustCompile(args[0])
	for end := time.Now().Add(time.Minute); time.Now().Before(end); {
		if exits(ts, neg, args[1:]); want.MatchString(ts.ReadFile("stdout") + ts.ReadFile("stderr")) {
			return
		}
	}
	ts.Fatalf("weir never tells %q", want)
}
