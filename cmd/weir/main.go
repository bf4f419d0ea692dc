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
	"github.com/weirstor/weir/admin/client"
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
	"github.com/weirstor/weir/cmd/weir/internal/pair"
	"github.com/weirstor/weir/cmd/weir/internal/points"
	"github.com/weirstor/weir/cmd/weir/internal/protect"
	"github.com/weirstor/weir/cmd/weir/internal/recovery"
	"github.com/weirstor/weir/cmd/weir/internal/restore"
	"github.com/weirstor/weir/cmd/weir/internal/setup"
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

// run executes one command line. The first SIGINT or SIGTERM cancels the command's context, and the
// second ends the process.
func run(args []string, out, errOut io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	go func() {
		<-ctx.Done()
		stop() // from here on a signal has its usual effect
	}()
	return execute(ctx, args, out, errOut)
}

// execute executes one command line and returns its exit code. Canceling ctx interrupts the
// command.
func execute(ctx context.Context, args []string, out, errOut io.Writer) int {
	root := newRoot(out, errOut)
	root.AddCommand(manPagesCommand())
	root.SetArgs(args)

	ctx = client.TrackChanges(ctx)
	c, err := root.ExecuteContextC(ctx)
	if err = cli.Interrupted(ctx, c, err); err != nil && cli.WantsJSON(c) {
		_ = json.NewEncoder(errOut).Encode(problemOf(err)) // there is nowhere left to report a write error
	} else if err != nil {
		fmt.Fprintln(errOut, "weir:", output.Escape(errorText(err), "\t\n"))
	}
	return exit.Code(err)
}

// statusClientClosed is the status that proxies log for a request that its client has abandoned.
const statusClientClosed = 499

// problemOf converts err to the problem format of the API, for --json.
func problemOf(err error) *api.Problem {
	p := *api.ProblemOf(err)
	switch {
	case errors.Is(err, exit.ErrUsage):
		invalid := api.ProblemOf(api.ErrInvalid)
		p.Type, p.Title, p.Status = invalid.Type, invalid.Title, invalid.Status
	case errors.Is(err, exit.ErrInterrupted):
		p.Type, p.Title, p.Status = "urn:weir:problem:interrupted", err.Error(), statusClientClosed
	}
	return &p
}

func newRoot(out, errOut io.Writer) *cobra.Command {
	root := &cobra.Command{
		Use:   "weir",
		Short: "Storage gateway that serves volumes over NBD and iSCSI and replicates them to another site",
		Long: "Weir copies the disks of running VMs and Linux servers, or serves volumes to hosts over NBD and iSCSI, and replicates\n" +
			"the changes to a provider cluster. The cluster keeps recovery points, and standby disks from which the machines can\n" +
			"start at the other site.",
		Example:       lifeExamples,
		Version:       operate.VersionLine(),
		SilenceUsage:  true,
		SilenceErrors: true,
	}

	root.SetVersionTemplate("{{.Version}}\n")
	root.Flags().Bool("version", false, "print the version") // without cobra's -v, which is --verbose elsewhere
	root.SetOut(out)
	root.SetErr(errOut)
	root.SetFlagErrorFunc(cli.FlagError)

	add := func(task string, cmds ...*cobra.Command) {
		root.AddGroup(&cobra.Group{ID: task, Title: task + ":"})
		for _, c := range cmds {
			c.GroupID = task
			root.AddCommand(c)
		}
	}

	add("Protect and recover machines", setup.Command(), protect.Command(), recovery.MachineCommand(), status.Command(), points.SnapshotCommand(),
		restore.Command(), recovery.PlansCommand(), recovery.DrillCommand(), recovery.FailoverCommand(), recovery.FailbackCommand(), standby.SeedCommand())
	add("Run Weir", daemon.DemoCommand(), daemon.UpCommand(), daemon.GatewayCommand(), daemon.ProviderCommand())
	add("Manage and migrate storage", volumes.Command(), volumes.SessionCommand(), groups.Command(), standby.DiskCommand(), standby.WaitCommand(),
		points.CloneCommand(), points.PinCommand(), recovery.MigrateCommand())
	add("Monitor and verify", status.ReportCommand(), operate.AlertCommand(), operate.EventsCommand(), operate.JobCommand(), operate.AuditCommand(),
		standby.VerifyCommand(), standby.ScrubCommand())
	add("Administer", cluster.Command(), pair.Command(), cluster.CertCommand(), operate.UserCommand(), operate.TokenCommand(),
		operate.ContextCommand(), operate.BackupCommand(), image.Command())
	add("Troubleshoot", operate.DoctorCommand(), operate.SupportCommand(), analyze.DumpCommand(), operate.VersionCommand())
	add(tuningTask, analyze.PlanCommand(), analyze.ExplainCommand(), analyze.TraceCommand(), analyze.BenchCommand(), analyze.TrainCommand())
	root.SetCompletionCommandGroupID("Administer")
	root.InitDefaultCompletionCmd()
	root.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveNoFileComp)
	cli.FinishTree(root)
	setHelp(root)
	return root
}

// writesDataDir reports whether the arguments start a daemon, or a command that works in the data
// directory of a stopped node.
func writesDataDir(args []string) bool {
	c, _, _ := newRoot(io.Discard, io.Discard).Find(args) // run reports invalid arguments
	for c.HasParent() && c.Parent().HasParent() {
		c = c.Parent()
	}
	return c.Name() == "up" || c.Name() == "gateway" || c.Name() == "provider"
}
