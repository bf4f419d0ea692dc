package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
)

func leaves(c *cobra.Command) (out []*cobra.Command) {
	for _, sub := range c.Commands() {
		out = append(out, leaves(sub)...)
	}
	if c.RunE != nil && !c.HasSubCommands() {
		out = append(out, c)
	}
	return out
}

// Every argument is completed: its word in the usage line is a known one.
func TestCompletionsAreWhole(t *testing.T) {
	for _, c := range leaves(newRoot(io.Discard, io.Discard)) {
		for _, w := range cli.UnknownUsageWords(c) {
			t.Errorf("%s: %s is not among the usageWords", c.CommandPath(), w)
		}
		if c.Args != nil && c.Args(c, []string{"x"}) == nil && c.ValidArgsFunction == nil {
			t.Errorf("%s takes an argument that its usage line does not name", c.CommandPath())
		}
	}
}

// withoutCommand are the calls that only pages and programs make.
var withoutCommand = []string{
	"getSystem", "growDataDisk", "getSystemNetwork", "setSystemNetwork", "getServiceSettings", "setServiceSettings", "takeServiceBackup",
	"getServiceBundle", "getSystemLog", "getSystemProgram", "installUpdate", "rollBackSystem", "restartSystem", "recoverSystem",
	"getTimeServers", "setTimeServers", "setSystemClock",
	"getMe", "changePassword", "getUser", "listDecisions", "listGroups",
	"getGatewayTraffic", "listSourceDisks", "startFailback"}

// Every call is made by a command, itself or through a method of the client.
func TestEveryCallHasACommand(t *testing.T) {
	source := func(pattern string) (text string) {
		names, _ := filepath.Glob(pattern)
		for _, name := range names {
			if b, err := os.ReadFile(name); err == nil && !strings.HasSuffix(name, "_test.go") {
				text += string(b)
			}
		}
		return text
	}

	commands := source("*.go") + source("internal/*/*.go") + source("../../admin/workflow/*.go") + source("../../appliance/transfer/export/*.go") +
		source("../../appliance/protect/remote/*.go") + source("../../appliance/protect/server/*.go")
	used := commands
	for _, m := range regexp.MustCompile(`(?s)func \(c \*Client\) (\w+).*?\n}\n`).FindAllStringSubmatch(source("../../admin/client/*.go"), -1) {
		if strings.Contains(commands, "."+m[1]+"(") {
			used += m[0]
		}
	}

	for _, c := range calls.All() {
		name := "calls." + strings.ToUpper(c.ID[:1]) + c.ID[1:]
		if made := strings.Contains(used, name+",") || strings.Contains(used, name+"."); made == slices.Contains(withoutCommand, c.ID) {
			t.Errorf("%s: a command makes it: %v; it is in withoutCommand: %[2]v", name, made)
		}
	}
}
