package console

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/weirstor/weir/appliance/image/firstboot"
	"github.com/weirstor/weir/appliance/image/slots"
)

// Machine is the appliance that the console configures.
type Machine interface {
	UnconfiguredReason() string
	Disks() []firstboot.Disk
	Configure(ctx context.Context, s firstboot.Settings) ([]string, error)
	Readdress(ctx context.Context, n *firstboot.Network) error
	Start(ctx context.Context, roles []string) error
}

// Versions manages the versions on the boot partition.
type Versions interface {
	Env() (slots.Env, error)
	Running() string
	OnTrial() bool
	Install(ctx context.Context, r io.Reader, agreed slots.Overrides) (slots.Manifest, error)
	Rollback(ctx context.Context) (string, error)
}

var (
	_ Machine  = (*firstboot.Machine)(nil)
	_ Versions = (*slots.Boot)(nil)
)

// Console is an interactive text menu for one user. It is not safe for concurrent use.
type Console struct {
	In       io.Reader
	Out      io.Writer
	Machine  Machine
	Versions Versions
	Status   func() []string                                 // returns lines about name, addresses and services
	Update   func() (io.ReadCloser, error)                   // opens the update file on an attached disk
	Run      func(ctx context.Context, args ...string) error // runs a program

	lines *bufio.Scanner
}

// lineBytesMax is the maximum length of an input line.
const lineBytesMax = 64 << 10

// action is one entry of the menu.
type action struct {
	key, text string
	do        func(*Console, context.Context) error
}

var actions = []action{
	{"s", "set up", (*Console).setUp},
	{"n", "network", (*Console).network},
	{"u", "update from an attached disk", (*Console).update},
	{"b", "return to the previous version", (*Console).rollback},
	{"r", "restart", func(c *Console, ctx context.Context) error { return c.Run(ctx, "systemctl", "reboot") }},
	{"p", "power off", func(c *Console, ctx context.Context) error { return c.Run(ctx, "systemctl", "poweroff") }},
}

// Serve shows the state and runs the user's commands. It returns io.EOF when In ends.
func (c *Console) Serve(ctx context.Context) error {
	c.lines = bufio.NewScanner(c.In)
	c.lines.Buffer(nil, lineBytesMax)
	for {
		c.show()
		line, err := c.ask("weir> ")
		if err != nil {
			return err
		}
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

func (c *Console) say(format string, args ...any) { fmt.Fprintf(c.Out, format+"\n", args...) }

// ask prints prompt and returns the next input line, trimmed.
func (c *Console) ask(prompt string) (string, error) {
	fmt.Fprint(c.Out, prompt)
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

func (c *Console) show() {
	c.say("")
	trial := ""
	if c.Versions.OnTrial() {
		trial = ", on trial"
	}
	c.say("Weir appliance %s%s", c.Versions.Running(), trial)
	for _, line := range c.Status() {
		c.say("  %s", line)
	}
	if why := c.Machine.UnconfiguredReason(); why != "" {
		c.say("  not set up: %s", why)
	}
	if e, err := c.Versions.Env(); err == nil && e.Previous != "" {
		c.say("  previous version: %s", e.Previous)
	}
	var keys []string
	for _, a := range actions {
		keys = append(keys, a.key+" "+a.text)
	}
	c.say("  %s; Enter shows this again", strings.Join(keys, ", "))
}
