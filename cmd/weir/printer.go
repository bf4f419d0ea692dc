package main

import (
	"encoding/json"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
)

func printEither(c *cobra.Command, asJSON bool, v any, show func(*printer)) error {
	if asJSON {
		e := json.NewEncoder(c.OutOrStdout())
		e.SetIndent("", "  ")
		e.SetEscapeHTML(false)
		return e.Encode(api.Filled(v))
	}
	return printText(c.OutOrStdout(), show)
}

// printText runs show with a printer that writes to out.
func printText(out io.Writer, show func(*printer)) error {
	p := &printer{tabwriter.NewWriter(out, 0, 8, 2, ' ', 0)}
	show(p)
	return p.w.Flush()
}

// printer writes for people: columns are aligned.
type printer struct {
	w *tabwriter.Writer
}

func (p *printer) line(format string, args ...any) {
	fmt.Fprintln(p.w, plain(fmt.Sprintf(format, args...), "\t\n"))
}

// row writes the cells of one line of a table.
func (p *printer) row(cells ...any) {
	for i, c := range cells {
		if i > 0 {
			fmt.Fprint(p.w, "\t")
		}
		fmt.Fprint(p.w, plain(fmt.Sprint(c), ""))
	}
	fmt.Fprintln(p.w)
}

func lag(seconds float64) string {
	if seconds <= 0 {
		return "none"
	}
	return time.Duration(seconds * float64(time.Second)).Round(100 * time.Millisecond).String()
}

func size(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }

func usize(n uint64) string { return humanize.IBytes(n) }

func when(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Local().Format(time.DateTime)
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// cut shortens a line to so many columns.
func cut(line string, width int) string {
	r := []rune(line)
	if len(r) <= width {
		return line
	}
	return string(r[:max(width-1, 0)]) + "…"
}
