package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/cmd/weir/internal/analyze"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/cluster"
	"github.com/weirstor/weir/cmd/weir/internal/daemon"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/groups"
	"github.com/weirstor/weir/cmd/weir/internal/image"
	"github.com/weirstor/weir/cmd/weir/internal/operate"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/points"
	"github.com/weirstor/weir/cmd/weir/internal/recovery"
	"github.com/weirstor/weir/cmd/weir/internal/standby"
	"github.com/weirstor/weir/cmd/weir/internal/status"
	"github.com/weirstor/weir/cmd/weir/internal/volumes"
)

func main() {
	if writesDataDir(os.Args[1:]) {
		appliance.KeepFilesPrivate()
	}
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// run executes one command line. The first SIGINT or SIGTERM cancels the command's context, and the second ends the process.
func run(args []string, out, errOut io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	go func() {
		<-ctx.Done()
		stop() // from here on a signal has its usual effect
	}()
	root := newRoot(out, errOut)
	root.SetArgs(args)
	c, err := root.ExecuteContextC(ctx)
	if asJSON := c.Flags().Lookup("json"); err != nil && asJSON != nil && asJSON.Value.String() == "true" {
		_ = json.NewEncoder(errOut).Encode(problemOf(err)) // there is nowhere left to report a write error
	} else if err != nil {
		fmt.Fprintln(errOut, "weir:", output.Escape(err.Error(), "\t\n"))
		if p, ok := advice(err); ok {
			fmt.Fprintln(errOut, "     ", p)
		}
	}
	return exit.Code(err)
}

// problemOf converts err to the problem format of the API, for --json.
func problemOf(err error) *api.Problem {
	p := *api.ProblemOf(err)
	if errors.Is(err, exit.ErrUsage) {
		invalid := api.ProblemOf(api.ErrInvalid)
		p.Type, p.Title, p.Status = invalid.Type, invalid.Title, invalid.Status
	}
	return &p
}

// advice returns the action that err suggests. An api.Problem already includes the action in its text.
func advice(err error) (string, bool) {
	var p *api.Problem
	if errors.As(err, &p) {
		return "", false
	}
	var a interface{ Action() string }
	if errors.As(err, &a) {
		return a.Action(), true
	}
	return "", false
}

func newRoot(out, errOut io.Writer) *cobra.Command {
	root := &cobra.Command{
		Use:   "weir",
		Short: "Storage-appliance gateway: volumes over NBD and iSCSI, replicated to disks elsewhere",
		Long: "Weir shows volumes to servers over NBD and iSCSI, classifies and logs every write, and replicates them\n" +
			"to a provider cluster, where disks of destination VMs follow. Begin with: weir demo\n\n" + exit.Help,
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.SetOut(out)
	root.SetErr(errOut)
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return api.Advise(fmt.Errorf("%w: %w", exit.ErrUsage, err), "see: %s --help", c.CommandPath())
	})
	root.AddGroup(&cobra.Group{ID: "run", Title: "Run:"}, &cobra.Group{ID: "steer", Title: "Steer a running system:"},
		&cobra.Group{ID: "files", Title: "Work on files:"})
	add := func(group string, cmds ...*cobra.Command) {
		for _, c := range cmds {
			c.GroupID = group
			root.AddCommand(c)
		}
	}
	add("run", daemon.DemoCommand(), daemon.UpCommand(), daemon.GatewayCommand(), daemon.ProviderCommand())
	add("steer", status.Command(), volumes.Command(), volumes.SessionCommand(), points.SnapshotCommand(), points.CloneCommand(), points.PinCommand(), standby.DiskCommand(), groups.Command(), recovery.MigrateCommand(), recovery.FailoverCommand(),
		cluster.Command(), operate.UserCommand(), operate.TokenCommand(), operate.JobCommand(), standby.WaitCommand(), standby.VerifyCommand(), standby.ScrubCommand(), analyze.ExplainCommand(), analyze.TraceCommand(), operate.EventsCommand())
	add("steer", operate.AlertCommand(), operate.AuditCommand(), operate.ContextCommand())
	add("files", image.Command(), operate.BackupCommand(), cluster.CertCommand(), analyze.DumpCommand(), analyze.TrainCommand(), analyze.BenchCommand(), operate.VersionCommand())
	add("steer", operate.DoctorCommand(), operate.SupportCommand())
	add("files", analyze.PlanCommand())
	root.SetCompletionCommandGroupID("files")
	root.InitDefaultCompletionCmd()
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	cli.FinishTree(root)
	return root
}

// writesDataDir reports whether the arguments start a daemon, or a command that works in the data directory of a stopped node.
func writesDataDir(args []string) bool {
	c, _, _ := newRoot(io.Discard, io.Discard).Find(args) // run reports invalid arguments
	for c.HasParent() && c.Parent().HasParent() {
		c = c.Parent()
	}
	return c.Name() == "up" || c.Name() == "gateway" || c.Name() == "provider"
}
