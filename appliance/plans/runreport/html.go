package runreport

import (
	_ "embed"
	"encoding/base64"
	"html/template"
	"io"

	"github.com/weirstor/weir/admin/api"
)

//go:embed report.html
var pageSource string

var page = template.Must(template.New("report").Parse(pageSource))

// HTML writes the report as a page without scripts or references to other files. screenshot returns
// the PNG file of a group's machine, or nil, and is called for each machine that has one.
func HTML(w io.Writer, run api.Run, screenshot func(group string) []byte) error {
	data := struct {
		report
		Screenshots map[string]template.URL
	}{newReport(run), map[string]template.URL{}}

	for _, m := range run.Machines {
		if !m.Screenshot {
			continue
		}
		if png := screenshot(m.Group); png != nil {
			data.Screenshots[m.Group] = template.URL("data:image/png;base64," + base64.StdEncoding.EncodeToString(png))
		}
	}

	return page.Execute(w, data)
}
