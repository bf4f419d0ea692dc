package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/classify"
)

// measureDemo runs weir demo, and lists what each class has sent. With -out, it also draws images/classes.svg beside that file.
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
	var classes []api.ChunkCount
	for class := range classify.Class(classify.NumClasses) {
		sum := api.ChunkCount{Class: class.String()}
		for _, c := range report.Chunks {
			if c.Class == sum.Class {
				sum.Bytes += c.Bytes
				sum.WireBytes += c.WireBytes
			}
		}
		row(&table, []string{sum.Class, humanize.IBytes(sum.Bytes), humanize.IBytes(sum.WireBytes)})
		classes = append(classes, sum)
	}
	fmt.Print(table.String())
	if o.out == "" {
		return table.String(), nil
	}
	classes = slices.DeleteFunc(classes, func(c api.ChunkCount) bool { return c.Bytes == 0 })
	return table.String(), os.WriteFile(filepath.Join(filepath.Dir(o.out), "images", "classes.svg"), classPlot(classes), 0o644)
}

// classPlot draws a bar for each class, of which the part that was sent is filled.
func classPlot(classes []api.ChunkCount) []byte {
	const left, top, width, rowHeight = 180, 36, 300, 26
	const bar = `<rect x="%d" y="%d" width="%d" height="16" fill="%s"/>`
	svg := fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="700" height="%d" font-family="sans-serif" font-size="13">
<rect width="100%%" height="100%%" fill="white"/>
<text x="%d" y="22">What each class sends in weir demo</text>
`, top+rowHeight*len(classes), left)
	for i, c := range classes {
		y := top + rowHeight*i
		svg = fmt.Appendf(svg, `<text x="%d" y="%d" text-anchor="end">%s</text>`, left-8, y+13, c.Class)
		svg = fmt.Appendf(svg, bar, left, y, width, "#dddddd")
		svg = fmt.Appendf(svg, bar, left, y, max(1, width*c.WireBytes/c.Bytes), "#1f6fb2")
		svg = fmt.Appendf(svg, `<text x="%d" y="%d">%s sent as %s</text>`+"\n",
			left+width+8, y+13, humanize.IBytes(c.Bytes), humanize.IBytes(c.WireBytes))
	}
	return append(svg, "</svg>\n"...)
}
