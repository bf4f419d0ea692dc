package operate

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// VersionLine returns the text of weir version and weir --version.
func VersionLine() string {
	return fmt.Sprintf("weir %s (%s, %s/%s)", appliance.Version(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// VersionCommand returns weir version.
func VersionCommand() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:     "version",
		Short:   "Print the version and the commit that it was built from",
		Args:    cobra.NoArgs,
		Example: "  weir version",
		RunE: func(c *cobra.Command, _ []string) error {
			v := struct {
				Version string `json:"version"`
				Commit  string `json:"commit,omitempty"`
				Go      string `json:"go"`
				OS      string `json:"os"`
				Arch    string `json:"arch"`
			}{appliance.Version(), appliance.Commit(), runtime.Version(), runtime.GOOS, runtime.GOARCH}
			return output.Print(c, asJSON, v, func(p *output.Printer) {
				p.Line("%s", VersionLine())
			})
		},
	}

	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}
