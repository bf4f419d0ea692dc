package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

const (
	watchDefault     = 2 * time.Second
	watchFastest     = 100 * time.Millisecond
	watchCallTimeout = 30 * time.Second // limit for one refresh
)

// addDefaultWatch adds --watch to the list, show and status commands that call a daemon.
func addDefaultWatch(c *cobra.Command) {
	if slices.Contains([]string{"list", "show", "status"}, c.Name()) && c.Flag("admin") != nil && c.Flag("watch") == nil {
		AddWatch(c)
	}
}

// AddWatch gives a command the flag --watch.
func AddWatch(c *cobra.Command) {
	c.Flags().DurationP("watch", "w", watchDefault, "repeat at intervals of this `TIME` (default 2s) until interrupted; with --json, print one line each time")
	f := c.Flags().Lookup("watch")
	f.NoOptDefVal, f.DefValue = watchDefault.String(), "0s"
}

// repeatIfWatched implements --watch around everything else that a command does.
func repeatIfWatched(c *cobra.Command) {
	if c.Flag("watch") == nil {
		return
	}

	body := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		every, err := c.Flags().GetDuration("watch")
		if err != nil {
			return err
		}
		w := &watcher{command: body, every: every}
		return w.run(c, args)
	}
}

// watcher runs a command repeatedly.
type watcher struct {
	command     func(*cobra.Command, []string) error
	every       time.Duration
	out         io.Writer
	json        bool
	unreachable bool // the last refresh did not reach the daemon
	shown       bool
}

// run runs the command once or, with --watch, until its context ends. An error in the first run is
// returned. Later runs tolerate an unreachable daemon, which may be restarting.
func (w *watcher) run(c *cobra.Command, args []string) error {
	if !c.Flags().Changed("watch") {
		return w.command(c, args)
	}
	if w.every < watchFastest {
		return api.Advise(fmt.Errorf("%w: --watch %v", exit.ErrUsage, w.every), "the shortest time is %v, as in --watch=%v", watchFastest, watchDefault)
	}

	w.out, w.json = c.OutOrStdout(), c.Flag("json") != nil && c.Flag("json").Value.String() == "true"
	ctx := c.Context()
	defer func() { c.SetOut(w.out); c.SetContext(ctx) }()

	tick := time.NewTicker(w.every)
	defer tick.Stop()

	for {
		if err := w.once(ctx, c, args); err != nil || ctx.Err() != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// once runs the command and shows its output.
func (w *watcher) once(ctx context.Context, c *cobra.Command, args []string) error {
	look, cancel := context.WithTimeout(ctx, watchCallTimeout)
	defer cancel()

	s := &screen{}
	s.width, s.height, s.terminal = TerminalSize(w.out)
	c.SetOut(s)
	c.SetContext(look)

	err := w.command(c, args)
	gone := errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrTimeout)
	switch {
	case ctx.Err() != nil:
		return nil
	case err != nil && (!gone || !w.shown):
		return err
	case err != nil:
		return w.showUnreachable(c, s, err)
	}

	w.unreachable = false
	return w.show(s)
}

// showUnreachable reports that the daemon does not answer. On a terminal the message replaces the
// output; elsewhere it is printed once.
func (w *watcher) showUnreachable(c *cobra.Command, s *screen, err error) error {
	if s.terminal && !w.json {
		s.Reset()
		fmt.Fprintf(s, "%s\n\n%v\n", time.Now().Format(time.DateTime), err)
		return w.show(s)
	}
	if !w.unreachable {
		fmt.Fprintln(c.ErrOrStderr(), "weir:", err)
	}
	w.unreachable = true
	return nil
}

// show writes the output of one run.
func (w *watcher) show(s *screen) error {
	first := !w.shown
	w.shown = true

	var out bytes.Buffer
	switch {
	case w.json:
		if err := json.Compact(&out, s.Bytes()); err != nil {
			return err
		}
		out.WriteByte('\n')
	case s.terminal:
		s.draw(&out, first)
	default:
		if !first {
			out.WriteByte('\n')
		}
		out.Write(s.Bytes())
	}

	_, err := w.out.Write(out.Bytes())
	return err
}

// screen buffers the output of one run. Its width and height apply only to a terminal.
type screen struct {
	bytes.Buffer
	width, height int
	terminal      bool
}

// TerminalSize returns the size of the terminal behind out, in columns and lines.
func TerminalSize(out io.Writer) (width, height int, ok bool) {
	switch o := out.(type) {
	case *screen:
		return o.width, o.height, o.terminal
	case *os.File:
		if !isatty.IsTerminal(o.Fd()) {
			return 0, 0, false
		}
		w, h, err := term.GetSize(int(o.Fd()))
		return w, h, err == nil && w > 0 && h > 0
	}
	return 0, 0, false
}

// The control sequences of ECMA-48 (sections 8.3.21 CUP, 8.3.39 ED, 8.3.41 EL).
const (
	cursorHome   = "\x1b[H"
	clearScreen  = "\x1b[2J"
	clearBelow   = "\x1b[J"
	clearToRight = "\x1b[K"
)

// draw replaces the previous screen. It overwrites lines instead of clearing first, to avoid
// flicker, and truncates the output to avoid scrolling.
func (s *screen) draw(out *bytes.Buffer, first bool) {
	if first {
		out.WriteString(clearScreen)
	}

	out.WriteString(cursorHome)
	lines := strings.Split(strings.TrimRight(s.String(), "\n"), "\n")
	room := max(s.height-1, 1)
	if len(lines) > room {
		more := len(lines) - room + 1
		lines = append(lines[:room-1:room-1], fmt.Sprintf("and %d more lines", more))
	}

	for _, l := range lines {
		out.WriteString(output.Truncate(l, s.width))
		out.WriteString(clearToRight + "\n")
	}

	out.WriteString(clearBelow)
}
