package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/machine/console"
	"github.com/weirstor/weir/appliance/machine/firstboot"
	"github.com/weirstor/weir/appliance/machine/welcome"
)

// linkPath is where the page of the first set-up leaves its address for the console.
const linkPath = "/run/weir/welcome"

// welcomePage serves the first set-up until it is done, then starts the roles.
func welcomePage(ctx context.Context, c *cobra.Command, _ []string) error {
	m := thisMachine(c)
	link := func(lines []string) error {
		for _, l := range lines {
			saying(c)("%s", l)
		}
		return os.WriteFile(linkPath, []byte(strings.Join(lines, "\n")), 0o600)
	}
	roles, err := welcome.Serve(ctx, m, ":8480", "/run/weir/web", addresses, link)
	if err = errors.Join(err, os.Remove(linkPath)); err != nil || len(roles) == 0 {
		return err
	}
	return m.Start(ctx, roles)
}

// addresses are those of this machine that others may reach.
func addresses() []string {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	var out []string
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			out = append(out, n.IP.String())
		}
	}
	return out
}

// serveConsole talks over the terminal that it is started on. A serial port that the machine does not have ends it without an
// error: nobody is there.
func serveConsole(ctx context.Context, c *cobra.Command, _ []string) error {
	if _, err := unix.IoctlGetTermios(int(os.Stdin.Fd()), unix.TCGETS); err != nil {
		return nil
	}
	b, err := bootPartition()
	if err != nil {
		return err
	}
	m := thisMachine(c)
	return (&console.Console{In: os.Stdin, Out: os.Stdout, Machine: m, Versions: b, Status: statusLines,
		Update: func() (io.ReadCloser, error) { return updateFile(m) }, Run: firstboot.RunProgram}).Serve(ctx)
}

// statusLines are what the console says of this machine.
func statusLines() []string {
	name, err := os.Hostname()
	if err != nil {
		name = err.Error()
	}
	out := []string{fmt.Sprintf("%s, address %s", name, strings.Join(addresses(), " "))}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for _, u := range roleUnits() {
		state := "is up"
		if err := firstboot.RunProgram(ctx, "systemctl", "is-active", u); err != nil {
			state = "is not up: " + err.Error()
		}
		out = append(out, u+" "+state)
	}
	if b, err := os.ReadFile(linkPath); err == nil {
		out = append(out, strings.Split(string(b), "\n")...)
	}
	return out
}
