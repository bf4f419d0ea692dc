package classes

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/fatih/color"

	"github.com/weirstor/weir/admin/api"
)

// Row has the bytes that hosts have changed in a class, and the bytes that were sent for them.
type Row struct {
	Class
	Changed, Sent uint64
}

// SentShare returns the sent bytes as a fraction of the changed ones, from 0 to 1.
func (r Row) SentShare() float64 {
	if r.Changed == 0 {
		return 0
	}
	return min(float64(r.Sent)/float64(r.Changed), 1)
}

// Saved returns the percentage of the changed bytes that was not sent. It never rounds up to 100.
func (r Row) Saved() string {
	saved := 100 * (1 - r.SentShare())
	switch {
	case r.Changed == 0:
		return "-"
	case saved >= 99.05 && saved < 100:
		return fmt.Sprintf("%.1f %%", min(saved, 99.9))
	}
	return fmt.Sprintf("%.0f %%", saved)
}

// Table has a row for each class, in the order of All.
type Table [len(All)]Row

// OfTraffic sums a list by class.
func OfTraffic(list []api.ClassTraffic) (t Table) {
	for i, class := range All {
		t[i].Class = class
	}
	for _, c := range list {
		if i := Index(c.Class); i >= 0 {
			t[i].Changed += c.Changed
			t[i].Sent += c.Sent
		}
	}
	return t
}

// OfChunks sums chunks by class.
func OfChunks(chunks []api.ChunkCount) Table {
	list := make([]api.ClassTraffic, len(chunks))
	for i, c := range chunks {
		list[i] = api.ClassTraffic{Class: c.Class, Changed: c.Bytes, Sent: c.WireBytes}
	}
	return OfTraffic(list)
}

// Total sums the classes other than Zero.
func (t Table) Total() (total Row) {
	for _, r := range t {
		if r.ID != Zero {
			total.Changed += r.Changed
			total.Sent += r.Sent
		}
	}
	return total
}

// Result states the total in a sentence.
func (t Table) Result() string {
	total := t.Total()
	text := fmt.Sprintf("Hosts changed %s, and Weir sent %s", humanize.IBytes(total.Changed), humanize.IBytes(total.Sent))
	switch {
	case total.Changed == 0:
		return "Hosts changed no data."
	case total.SentShare() > 0.99:
		return text + "."
	}
	return text + ": " + total.Saved() + " less."
}

// barCells is the width of a bar in characters. With it, a line fits into 80 columns.
const barCells = 10

// Print writes the table and its result as text. If standard output is a terminal, the bars have the
// colours of the classes, unless NO_COLOR is set.
func (t Table) Print(out io.Writer) error {
	_, err := io.WriteString(out, t.rows()+"\n"+t.Result()+"\n")
	return err
}

// PrintRows writes the table as Print does, but without its result.
func (t Table) PrintRows(out io.Writer) error {
	_, err := io.WriteString(out, t.rows())
	return err
}

func (t Table) rows() string {
	const line = "%-17s %8s %8s %6s  %s  %s\n"
	var b strings.Builder
	fmt.Fprintf(&b, line, "CLASS", "CHANGED", "SENT", "SAVED", "SHARE SENT", "SENT AS")

	for _, r := range t {
		rgb, _ := strconv.ParseUint(strings.TrimPrefix(r.Color(), "#"), 16, 24) // a test checks the colours
		bar := color.RGB(int(rgb>>16), int(rgb>>8&0xff), int(rgb&0xff)).Sprint(r.bar())
		fmt.Fprintf(&b, line, r.Name, humanize.IBytes(r.Changed), humanize.IBytes(r.Sent), r.Saved(), bar, r.SentAs)
	}

	return b.String()
}

// bar stands for the changed bytes. Its solid part was sent.
func (r Row) bar() string {
	if r.Changed == 0 {
		return strings.Repeat(" ", barCells)
	}
	solid := int(math.Round(barCells * r.SentShare()))
	return strings.Repeat("█", solid) + strings.Repeat("░", barCells-solid)
}
