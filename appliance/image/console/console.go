package console

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/image/firstboot"
	"github.com/weirstor/weir/appliance/image/slots"
)

// Machine is the appliance that the console configures.
type Machine interface {
	Status(ctx context.Context) firstboot.Status
	Disks() []api.SetupDisk
	TrialSettings() firstboot.Settings
	Configure(ctx context.Context, s firstboot.Settings) ([]string, error)
	Reopen(ctx context.Context) error
	ReplaceNetwork(ctx context.Context, cards []api.NetworkCard) error
	ResetPassword(ctx context.Context, user, password string) error
	Start(ctx context.Context, roles []string) error
	ThinPoints(ctx context.Context, machine string, in api.ThinRequest) (api.Thinned, error)
}

// Versions manages the versions on the boot partition.
type Versions interface {
	Env() (slots.Env, error)
	Running() string
	OnTrial() bool
	Install(ctx context.Context, r io.Reader, agreed slots.Overrides) (slots.Manifest, error)
	CheckRollback(e slots.Env) error
	Rollback(ctx context.Context) (string, error)
}

var (
	_ Machine  = (*firstboot.Machine)(nil)
	_ Versions = (*slots.Boot)(nil)
)

// Console is an interactive text menu for one user. It is not safe for concurrent use.
type Console struct {
	In        io.Reader
	Out       io.Writer
	Machine   Machine
	Versions  Versions
	IsScreen  bool                                            // Out can be cleared, unlike a serial port
	HideInput func() (restore func())                         // turns the echo off
	Update    func() (io.ReadCloser, error)                   // opens the update file on an attached disk
	Run       func(ctx context.Context, args ...string) error // runs a program

	lines       *bufio.Scanner
	lastMessage string // printed since the last input
}

// lineBytesMax is the maximum length of an input line.
const lineBytesMax = 64 << 10

// action is one entry of the menu.
type action struct {
	key, text string
	do        func(*Console, context.Context) error
}

var actions = []action{
	{"s", "set up again", (*Console).setUp},
	{"n", "network", (*Console).network},
	{"w", "reset a password", (*Console).resetPassword},
	{"r", "restart", func(c *Console, ctx context.Context) error { return c.Run(ctx, "systemctl", "reboot") }},
	{"p", "power off", func(c *Console, ctx context.Context) error { return c.Run(ctx, "systemctl", "poweroff") }},
	{"f", "free space", (*Console).freeSpace},
	{"u", "update from disk", (*Console).update},
	{"b", "roll back the update", (*Console).rollback},
}

// Serve shows the state and runs the user's commands. It returns io.EOF when In ends.
func (c *Console) Serve(ctx context.Context) error {
	c.lines = bufio.NewScanner(c.In)
	c.lines.Buffer(nil, lineBytesMax)

	for {
		line, err := c.awaitCommand(ctx)
		if err != nil {
			return err
		}

		c.lastMessage = ""
		if line == "" {
			continue
		}

		done := false
		for _, a := range actions {
			if a.key != line {
				continue
			}
			done = true
			if err := a.do(c, ctx); errors.Is(err, io.EOF) {
				return err
			} else if err != nil {
				c.say("not done: %v", err)
			}
		}

		if !done {
			c.say("%q is not one of the letters above", line)
		}
	}
}

func (c *Console) say(format string, args ...any) {
	c.lastMessage = fmt.Sprintf(format, args...)
	fmt.Fprintln(c.Out, c.lastMessage)
}

// ask prints a question and returns the next input line, trimmed.
func (c *Console) ask(question string) (string, error) {
	c.lastMessage = ""
	fmt.Fprint(c.Out, question)
	return c.readLine()
}

func (c *Console) readLine() (string, error) {
	if !c.lines.Scan() {
		if err := c.lines.Err(); err != nil {
			return "", err
		}
		return "", io.EOF
	}
	return strings.TrimSpace(c.lines.Text()), nil
}

// confirm asks a question and reports whether the answer is "yes".
func (c *Console) confirm(format string, args ...any) (bool, error) {
	line, err := c.ask(fmt.Sprintf(format, args...) + " [yes/no] ")
	return line == "yes", err
}
