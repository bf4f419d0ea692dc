package demo

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/classes"
)

// Report holds the results of the demonstration. All fields except Undone describe the first part,
// which replicates the workload.
type Report struct {
	Equal            bool             `json:"equal"`
	Undone           bool             `json:"deletion_undone"`
	Steps            []Step           `json:"steps"`
	Chunks           []api.ChunkCount `json:"chunks"`
	HostBytes        uint64           `json:"host_bytes"`
	WireBytes        uint64           `json:"wire_bytes"`
	UpdatesPerSecond float64          `json:"updates_per_second"`
	ReadMiBPerSecond float64          `json:"iscsi_read_mib_per_second"`
	CatchUpSeconds   float64          `json:"catch_up_seconds_max"`
	LagSeconds       float64          `json:"lag_seconds"`
	Seconds          float64          `json:"seconds"`
	Addresses        api.Addresses    `json:"addresses"`

	wireSeen uint64
}

// Step holds the measurements of one step of the workload.
type Step struct {
	Name           string  `json:"name"`
	Writes         int     `json:"writes"`
	HostBytes      uint64  `json:"host_bytes"`
	WireBytes      uint64  `json:"wire_bytes"`
	WriteSeconds   float64 `json:"write_seconds"`
	CatchUpSeconds float64 `json:"catch_up_seconds"`
}

// stepTitles describe the steps by their names. fixture.sh has the commands of the recorded ones.
var stepTitles = map[string]string{
	"image":          "create the files",
	"touch":          "change file times",
	"chmod":          "change permissions",
	"edit":           "edit settings",
	"update":         "update a database",
	"log":            "append to a log",
	"copy":           "copy a directory",
	deleteStep:       "delete a directory",
	"new paragraphs": "rewrite paragraphs",
	"small updates":  "make small updates",
}

func (s Step) title() string { return cmp.Or(stepTitles[s.Name], s.Name) }

// newWire returns the bytes sent since the last call.
func (r *Report) newWire(s api.Status) uint64 {
	var sent uint64
	for _, g := range s.Groups {
		sent += g.Wire.SentBytes
	}
	n := sent - r.wireSeen
	r.wireSeen = sent
	return n
}

// addTotals sums the steps, and takes the chunks and the lag from the status.
func (r *Report) addTotals(s api.Status) {
	for _, st := range r.Steps {
		r.HostBytes += st.HostBytes
		r.WireBytes += st.WireBytes
		r.CatchUpSeconds = max(r.CatchUpSeconds, st.CatchUpSeconds)
	}

	for _, v := range s.Volumes {
		r.Chunks = append(r.Chunks, v.Chunks...)
	}

	for _, g := range s.Groups {
		r.LagSeconds = max(r.LagSeconds, g.LagSeconds)
	}
}

// printTotals ends the table of the steps with the total, and shows the same traffic by class.
func (r *Report) printTotals(out io.Writer) error {
	fmt.Fprintln(out, stepRow("total", r.HostBytes, r.WireBytes))
	fmt.Fprint(out, "\nMany of the written bytes were unchanged. Weir finds the changes, and sends each\n"+
		"class differently. A bar shows which part of a class's changes was sent.\n\n")
	return classes.OfChunks(r.Chunks).PrintRows(out)
}

// stepLine is the format of a line in the table of the steps.
const stepLine = "%-22s %8s %9s %11s"

func stepRow(title string, host, wire uint64) string {
	return fmt.Sprintf(stepLine, title, size(host), size(wire), ratio(host, wire))
}

// verdict returns the last line of a run in which no comparison has failed.
func verdict(wentBack bool, took time.Duration) string {
	parts := "replicated, went back and moved"
	if !wentBack {
		parts = "replicated and moved"
	}
	return fmt.Sprintf("Passed: Weir %s in %.1f s, and every byte matched.", parts, took.Seconds())
}

func size(n uint64) string { return humanize.IBytes(n) }

func ratio(host, wire uint64) string {
	if wire == 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f : 1", float64(host)/float64(wire))
}
