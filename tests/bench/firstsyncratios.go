package main

import (
	"slices"
	"strings"
)

// The carriers that the ratios compare.
const (
	byWeir     = "Weir, all cores"
	byAdoption = "Weir, adopted"
	byZstd     = "`zstd -3 -T0`"
)

// syncRatio is a figure of a first sync, relative to a reference of the same run.
type syncRatio struct {
	name, content string
	by, reference string // carriers; no reference: the size of the image
	of            func(transfer) float64
}

var syncRatios = []syncRatio{
	{"rate ÷ `zstd -3 -T0`", "programs", byWeir, byZstd, transfer.rate},
	{"processor time of gateway and node ÷ `zstd -3`", "programs", byWeir, byZstd, transfer.processor},
	{"bytes sent ÷ `zstd -3`", "programs", byWeir, byZstd, transfer.onLink},
	{"bytes written to the device ÷ the image", "programs", byWeir, "", transfer.atDevice},
}

func (t transfer) rate() float64     { return 1 / t.took.Seconds() }
func (t transfer) onLink() float64   { return float64(t.sent) }
func (t transfer) atDevice() float64 { return float64(t.device) }

func (t transfer) processor() (seconds float64) {
	for _, cpu := range t.cpu {
		seconds += cpu.Seconds()
	}
	return seconds
}

// syncCell identifies a row of the first sync's table.
type syncCell struct{ content, by string }

// selected reports whether the flag -cell selects the row. The value "ratios" selects the rows that
// the ratios need.
func (c syncCell) selected(cells string) bool {
	if cells != "ratios" {
		return strings.Contains(c.content+" "+c.by, cells)
	}
	return slices.ContainsFunc(syncRatios, func(r syncRatio) bool { return r.content == c.content && (r.by == c.by || r.reference == c.by) })
}

// ratioTable returns a table of the ratios whose rows were measured.
func ratioTable(measured map[syncCell][]transfer, imageBytes int64) string {
	var b strings.Builder
	head(&b, "first sync of programs", "result")
	if weir := measured[syncCell{"programs", byWeir}]; len(weir) > 0 {
		row(&b, []string{"MB/s", spread("%.0f", each(weir, func(t transfer) float64 { return float64(imageBytes) / 1e6 * t.rate() }))})
	}

	for _, r := range syncRatios {
		rounds := measured[syncCell{r.content, r.by}]
		reference := measured[syncCell{r.content, r.reference}]
		if r.reference == "" {
			reference = slices.Repeat([]transfer{{device: imageBytes}}, len(rounds))
		}
		if len(rounds) > 0 && len(reference) > 0 && r.of(rounds[0]) > 0 {
			row(&b, []string{r.name, ratio(rounds, reference, r.of)})
		}
	}

	return b.String()
}
