package output

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/target/shell"
)

// Print prints v as JSON if asJSON is set, and otherwise runs show.
func Print(c *cobra.Command, asJSON bool, v any, show func(*Printer)) error {
	if asJSON {
		e := json.NewEncoder(c.OutOrStdout())
		e.SetIndent("", "  ")
		e.SetEscapeHTML(false)
		return e.Encode(api.Filled(v))
	}
	return Text(c.OutOrStdout(), show)
}

// Text runs show with a printer that writes to out.
func Text(out io.Writer, show func(*Printer)) error {
	p := &Printer{w: tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)}
	show(p)
	return p.w.Flush()
}

// Printer writes text with aligned columns and escaped control characters.
type Printer struct {
	w *tabwriter.Writer

	// Status returns the status of the daemon whose answer is printed. It may be nil.
	Status func() api.Status
}

// Group returns the name under which users know a group, given the name in a daemon's answer.
func (p *Printer) Group(name string) string {
	if p.Status == nil {
		return name
	}
	return p.Status().TitleOf(name)
}

// Line writes a formatted line. Tabs in it separate columns. If the line is a message with
// commands, all of its lines are indented like the first.
func (p *Printer) Line(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if shell.HasCommand(text) {
		indent := text[:len(text)-len(strings.TrimLeft(text, " "))]
		text = strings.ReplaceAll(text, "\n", "\n"+indent)
	}
	fmt.Fprintln(p.w, Escape(text, "\t\n"))
}

// Message writes a row of a table with two columns. Each command in the message gets a row of its
// own.
func (p *Printer) Message(label, message string) {
	if !shell.HasCommand(message) {
		p.Row(label, message)
		return
	}
	for line := range strings.SplitSeq(message, "\n") {
		p.Row(label, line)
		label = ""
	}
}

// Row writes the cells of one line of a table.
func (p *Printer) Row(cells ...any) {
	for i, c := range cells {
		if i > 0 {
			fmt.Fprint(p.w, "\t")
		}
		fmt.Fprint(p.w, OneLine(fmt.Sprint(c)))
	}
	fmt.Fprintln(p.w)
}

// OneLine joins the lines of a message with semicolons, and escapes all other control characters.
func OneLine(message string) string {
	return Escape(strings.ReplaceAll(shell.OneLine(message), "\n", "; "), "")
}

// Lag formats a replication lag, or returns "none".
func Lag(seconds float64) string {
	if seconds <= 0 {
		return "none"
	}
	return time.Duration(seconds * float64(time.Second)).Round(100 * time.Millisecond).String()
}

// Size formats a number of bytes in binary units.
func Size(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }

// USize is like Size, for an unsigned number.
func USize(n uint64) string { return humanize.IBytes(n) }

// Time formats t in the local time zone, or returns "-" for the zero time.
func Time(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return pointtime.Format(t.Local())
}

// OrDash returns s, or "-" if s is empty.
func OrDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// Truncate shortens a line to width columns, ending it with an ellipsis.
func Truncate(line string, width int) string {
	r := []rune(line)
	if len(r) <= width {
		return line
	}
	return string(r[:max(width-1, 0)]) + "…"
}

// Escape makes untrusted text, such as a file name from a host, safe for a terminal. It escapes
// control characters and the formatting characters of bidirectional text, except for those in keep.
func Escape(s, keep string) string {
	if !strings.ContainsFunc(s, func(r rune) bool { return isControl(r) }) {
		return s
	}

	var b strings.Builder
	for _, r := range s {
		switch {
		case !isControl(r) || strings.ContainsRune(keep, r):
			b.WriteRune(r)
		case r < 0x100:
			fmt.Fprintf(&b, `\x%02x`, r)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
	}

	return b.String()
}

func isControl(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }
