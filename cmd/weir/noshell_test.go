package main

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/noshell"
)

// An appliance tells its owner to run some commands from another computer. Each of those that a
// page, an alert or an error mentions must be able to reach a remote daemon.
func TestAdvisedCommandsWorkWithAnAppliance(t *testing.T) {
	root := newRoot(io.Discard, io.Discard)
	mention := regexp.MustCompile(`(?m)^\s*//.*|\bweir(?: [a-z][a-z-]*){1,3}`)
	checked := 0
	check := func(path string, _ fs.DirEntry, err error) error {
		isSource := strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go")
		if err != nil || !(isSource || strings.HasSuffix(path, ".html")) {
			return err
		}

		text, err := os.ReadFile(path)
		for _, command := range mention.FindAllString(string(text), -1) {
			if !noshell.IsRemote(command) {
				continue
			}
			c, _, _ := root.Find(strings.Fields(command)[1:])
			if c.HasSubCommands() { // a sentence about Weir, or about a family of commands
				continue
			}
			checked++
			if c.Flag("context") == nil {
				t.Errorf("%s mentions %s, which needs a shell on the appliance; add its replacement to package noshell", path, c.CommandPath())
			}
		}

		return err
	}

	daemonCode := []string{"admin", "appliance/internal", "appliance/failback", "appliance/failover", "appliance/machine/hypervisor",
		"appliance/migration", "appliance/pair", "appliance/plans", "appliance/protect/protectservice", "appliance/protect/vm/vmservice",
		"appliance/restore/restoremachine", "appliance/restore/revert", "appliance/seed/seedservice"}
	for _, dir := range daemonCode {
		if err := filepath.WalkDir(filepath.Join("../..", dir), check); err != nil {
			t.Fatal(err)
		}
	}

	if t.Logf("%d mentions", checked); checked < 100 {
		t.Error("too few commands were found")
	}
}
