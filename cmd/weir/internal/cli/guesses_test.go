package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

func TestWrongGuesses(t *testing.T) {
	for line, want := range map[string]string{
		"plan shop":               "weir recovery --help",
		"plan new --gateway gw1":  "weir recovery --help",
		"rollback web --at 14:00": "weir restore MACHINE",
		"volume revert v@a --yes": "weir restore MACHINE",
		"vms":                     "weir machine list",
		"plam":                    "did you mean:\n  weir plan",
	} {
		root := &cobra.Command{Use: "weir", SilenceErrors: true, SilenceUsage: true}
		root.AddCommand(&cobra.Command{Use: "plan", Args: cobra.NoArgs, Run: func(*cobra.Command, []string) {}})
		root.AddCommand(&cobra.Command{Use: "volume"})
		root.SetFlagErrorFunc(FlagError)
		for _, c := range allCommands(root) {
			wrapArgErrors(c)
		}
		root.SetArgs(strings.Fields(line))
		if err := root.Execute(); !errors.Is(err, exit.ErrUsage) || !strings.Contains(api.ProblemOf(err).Action, want) {
			t.Errorf("weir %s: got %v, want a usage error with the advice %q", line, err, want)
		}
	}
}
