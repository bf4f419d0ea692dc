package image

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/image/console"
	"github.com/weirstor/weir/appliance/image/firstboot"
	"github.com/weirstor/weir/appliance/image/slots"
	"github.com/weirstor/weir/appliance/image/welcome"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/target/release"
	"github.com/weirstor/weir/target/shell"
)

const (
	// diskWait is how long the boot waits for boot settings or a data disk. diskQuiet is how long
	// the set of disks must be stable before one counts as the only empty disk.
	diskWait, diskQuiet = 10 * time.Second, time.Second
	// bootDir is where the boot partition is mounted.
	bootDir = "/boot/weir"
	// loaderFile is this version's boot loader for UEFI.
	loaderFile = "/usr/lib/weir/bootx64.efi"
	// A version on trial passes if its services are up in trialChecks consecutive checks within
	// trialTime.
	trialTime, trialChecks, trialEvery = 10 * time.Minute, 3, 3 * time.Second
)

// Command returns weir appliance.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use:   "appliance",
		Short: "Set up and update the appliance image",
		Long:  "The appliance image runs these commands at boot and on its console. Only key and sign are useful on other systems.",
		Example: "  weir appliance key update.key\n" +
			"  weir appliance sign weir.update --key update.key\n" +
			"  weir appliance update weir.update",
	}

	add := func(use, short, long string, args cobra.PositionalArgs, run func(ctx context.Context, c *cobra.Command, args []string) error) *cobra.Command {
		sub := &cobra.Command{
			Use:     use,
			Short:   short,
			Long:    long,
			Args:    args,
			Example: "  " + shell.Join("weir", "appliance", use),
			Hidden:  true, // the appliance's services run it
			RunE:    func(c *cobra.Command, args []string) error { return run(c.Context(), c, args) },
		}
		c.AddCommand(sub)
		return sub
	}

	add("setup", "Mount the data disk and install the settings", "Reads the boot settings, mounts the disk labelled weir-data below /var/lib/weir (or formats an empty one, if the\n"+
		"boot settings allow it), and installs the settings for the services.", cobra.NoArgs, setUp)
	add("welcome", "Serve the web page for the first setup", "Serves the setup page on port 8480; the console shows its link. If the boot settings have changed, it instead waits for the\n"+
		"services, and returns to the previous settings if they do not start.", cobra.NoArgs, welcomePage)
	add("console", "Run the console menu", "Shows the addresses and the status, and runs the commands that you type.", cobra.NoArgs, serveConsole)
	add("confirm", "Confirm a new version once its services are up", "Waits until the services are up, and makes the running version permanent. If they are not up within ten\n"+
		"minutes, it reboots into the previous version.", cobra.NoArgs, confirmVersion)

	rollback := add("rollback", "Return to the previous version", "Selects the previous version for the next boot.", cobra.NoArgs, rollBack)
	rollback.Hidden = false

	c.AddCommand(systemCommand(), updateCommand(), keyCommand(), signCommand())
	return c
}

func logger(c *cobra.Command) func(format string, args ...any) {
	return func(format string, args ...any) { fmt.Fprintf(c.OutOrStdout(), "weir: "+format+"\n", args...) }
}

func thisMachine(c *cobra.Command) *firstboot.Machine {
	return &firstboot.Machine{
		Root:      "/",
		Dev:       "/dev",
		Sys:       "/sys",
		Run:       service.Run,
		Own:       service.Own,
		Say:       logger(c),
		Memory:    &slots.Boot{Dir: bootDir, Run: service.Run},
		Wait:      diskWait,
		Quiet:     diskQuiet,
		Ports:     firstboot.DefaultPorts,
		Addresses: firstboot.InterfaceAddresses,
		Output:    recentOutput,
	}
}

// recentOutput returns the last lines of a service in the journal, without those of systemd.
func recentOutput(ctx context.Context, unit string) string {
	out, _ := exec.CommandContext(ctx, "journalctl", "-q", "-o", "cat", "-n", "30", "-t", "weir", "-u", unit).Output() // it only adds detail
	return string(out)
}

func bootPartition() (*slots.Boot, error) {
	cmdline, err := os.ReadFile("/proc/cmdline")
	return &slots.Boot{
		Dir:     bootDir,
		Cmdline: string(cmdline),
		Keys:    updateKeys,
		Run:     service.Run,
		Oldest:  release.OldestReader,
	}, err
}

func setUp(ctx context.Context, c *cobra.Command, _ []string) error {
	if b, err := bootPartition(); err == nil && !b.OnTrial() { // the power may have failed just after the trial
		repairLoader(ctx, c, b)
	}
	roles, err := thisMachine(c).SetupOrAsk(ctx)
	if len(roles) > 0 {
		logger(c)("set up as %s", strings.Join(roles, " and ")) // the roles' services start by themselves after this one
	}
	return err
}

// roleUnits returns the systemd units of the configured roles.
func roleUnits() []string {
	var out []string
	for _, r := range service.Configured() {
		out = append(out, r.Unit())
	}
	return out
}

func confirmVersion(ctx context.Context, c *cobra.Command, _ []string) error {
	b, err := bootPartition()
	if err != nil {
		return err
	}

	trial, cancel := context.WithTimeout(ctx, trialTime)
	defer cancel()

	if err := b.Trial(trial, append([]string{"weir-setup.service"}, roleUnits()...), trialChecks, trialEvery); err != nil {
		logger(c)("%v; starting the previous version again", err)
		return service.Run(ctx, "systemctl", "reboot")
	}

	logger(c)("version %s has started and is now the current one", b.Running())
	repairLoader(ctx, c, b)
	return nil
}

// repairLoader only logs a failure, because the installed loader still works.
func repairLoader(ctx context.Context, c *cobra.Command, b *slots.Boot) {
	replaced, err := b.RepairLoader(ctx, loaderFile)
	if err != nil {
		logger(c)("cannot check or replace the boot loader for UEFI; this is tried again at the next start: %v", err)
	}
	if replaced {
		logger(c)("the boot loader for UEFI is replaced with one that reads only this system disk")
	}
}

func rollBack(ctx context.Context, c *cobra.Command, _ []string) error {
	b, err := bootPartition()
	if err != nil {
		return err
	}
	to, err := b.Rollback(ctx)
	if err == nil {
		logger(c)("version %s runs after the next restart", to)
	}
	return err
}

// welcomePage confirms later boot settings, or serves the set-up until it is done.
func welcomePage(ctx context.Context, c *cobra.Command, _ []string) error {
	m := thisMachine(c)
	if m.UnconfiguredReason() == "" {
		return m.ConfirmBootSettings(ctx)
	}
	return welcome.Serve(ctx, m, func(ctx context.Context, dir, token, name string, via []string) error {
		_, _, err := appliance.Join(ctx, dir, token, name, via)
		return err
	})
}

// serveConsole runs the console on the current terminal. On a serial port that does not exist, it
// exits without an error.
func serveConsole(ctx context.Context, c *cobra.Command, _ []string) error {
	if _, err := unix.IoctlGetTermios(int(os.Stdin.Fd()), unix.TCGETS); err != nil {
		return nil
	}

	b, err := bootPartition()
	if err != nil {
		return err
	}

	m := thisMachine(c)
	return (&console.Console{
		In:        os.Stdin,
		Out:       os.Stdout,
		Machine:   m,
		Versions:  b,
		IsScreen:  isScreen(),
		HideInput: hideInput,
		Update:    func() (io.ReadCloser, error) { return updateFile(m) },
		Run:       service.Run,
	}).Serve(ctx)
}

// isScreen reports whether the terminal is a virtual console, as opposed to a serial port.
func isScreen() bool {
	const getMode = 0x4B3B // KDGETMODE, ioctl_console(2)
	_, err := unix.IoctlGetInt(int(os.Stdin.Fd()), getMode)
	return err == nil
}

// hideInput turns off the terminal's echo, except that of line ends.
func hideInput() (restore func()) {
	fd := int(os.Stdin.Fd())
	before, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil { // the terminal is gone, which the next read reports
		return func() {}
	}
	hidden := *before
	hidden.Lflag = hidden.Lflag&^unix.ECHO | unix.ECHONL
	_ = unix.IoctlSetTermios(fd, unix.TCSETS, &hidden)
	return func() { _ = unix.IoctlSetTermios(fd, unix.TCSETS, before) }
}
