package main

import (
	"context"
	"fmt"
	"os"
	"regexp"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/weirstor/weir/tests/testenv"
)

// eventually is testenv.Eventually for the commands of a script.
func eventually(ts *testscript.TestScript, check func() error) {
	ctx, cancel := context.WithTimeout(context.Background(), testenv.WaitLimit)
	defer cancel()
	ts.Check(testenv.Poll(ctx, check))
}

// waitFor waits until a file exists at path.
func waitFor(ts *testscript.TestScript, path string) {
	eventually(ts, func() error {
		_, err := os.Stat(path)
		return err
	})
}

// tells PATTERN CODE args... repeats exits until the output matches: the daemon may not know a
// reason yet.
func tells(ts *testscript.TestScript, neg bool, args []string) {
	want := regexp.MustCompile(args[0])
	eventually(ts, func() error {
		if exits(ts, neg, args[1:]); !want.MatchString(ts.ReadFile("stdout") + ts.ReadFile("stderr")) {
			return fmt.Errorf("weir does not print %q", want)
		}
		return nil
	})
}
