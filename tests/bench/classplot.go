package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/classes"
)

// measureDemo runs weir demo, and lists what each class has sent. With -out, it also draws
// images/classes.svg beside that file.
func measureDemo(ctx context.Context, o options) (string, error) {
	out, err := exec.CommandContext(ctx, o.binary, "demo", "--json").Output()
	if err != nil {
		return "", err
	}

	var report struct{ Chunks []api.ChunkCount }
	if err := json.Unmarshal(out, &report); err != nil {
		return "", err
	}

	var table strings.Builder
	fmt.Fprintf(&table, "`go run ./tests/bench demo`, %s\n\n| class | content | sent |\n|---|---:|---:|\n", machine())
	sums := classes.OfChunks(report.Chunks)
	for _, r := range sums {
		row(&table, []string{r.Name, humanize.IBytes(r.Changed), humanize.IBytes(r.Sent)})
	}

	fmt.Print(table.String())
	if o.out == "" {
		return table.String(), nil
	}
	return table.String(), os.WriteFile(filepath.Join(filepath.Dir(o.out), "..", "images", "classes.svg"), classPlot(sums), 0o644)
}

// classPlot draws a bar for each class, of which the part that was sent is solid.
func classPlot(sums classes.Table) []byte {
	const left, top, width, rowHeight = 180, 36, 300, 26
	const bar = `<rect x="%d" y="%d" width="%.0f" height="16" fill="%s" fill-opacity="%.1f"/>`
	svg := fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="700" height="%d" font-family="sans-serif" font-size="13">
<rect width="100%%" height="100%%" fill="white"/>
<text x="%d" y="22">What each class sends in weir demo</text>
`, top+rowHeight*len(sums), left)

	for i, r := range sums {
		y := top + rowHeight*i
		svg = fmt.Appendf(svg, `<text x="%d" y="%d" text-anchor="end">%s</text>`, left-8, y+13, r.Name)
		svg = fmt.Appendf(svg, bar, left, y, float64(width), r.Color(), 0.3)
		svg = fmt.Appendf(svg, bar, left, y, max(2, width*r.SentShare()), r.Color(), 1.0)
		svg = fmt.Appendf(svg, `<text x="%d" y="%d">%s sent as %s</text>`+"\n",
			left+width+8, y+13, humanize.IBytes(r.Changed), humanize.IBytes(r.Sent))
	}

	return append(svg, "</svg>\n"...)
}
