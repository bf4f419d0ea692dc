package points

import (
	"bytes"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// A file name with control characters is printed as one line, and cannot control the terminal.
func TestNamesOfHostsSteerNothing(t *testing.T) {
	var out bytes.Buffer
	c := &cobra.Command{}
	c.SetOut(&out)

	list := api.PointFiles{
		FileSystem: "ext4",
		Complete:   true,
		Items: []api.PointFile{
			{Name: "\x1b[2Ja\nfile  1 B  today\tb\v\f", Type: "file", Modified: time.Unix(0, 0)}},
	}

	if err := output.Print(c, false, list, func(p *output.Printer) { showPointFiles(p, list, false) }); err != nil {
		t.Fatal(err)
	}
	if bytes.ContainsAny(out.Bytes(), "\x1b\t\v\f") || bytes.Count(out.Bytes(), []byte("\n")) != 2 {
		t.Errorf("%q", out.String())
	}
}
