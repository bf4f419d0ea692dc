package cli

import (
	"testing"

	"github.com/spf13/cobra"
)

func TestIntegerFlagsAreDecimal(t *testing.T) {
	for text, want := range map[string]int{"0100": 100, "09": 9, "0": 0, "00": 0, "-010": -10, "0x10": 16} {
		c := &cobra.Command{Use: "keep"}
		got := c.Flags().Int("last", 1, "")
		FinishTree(c)
		if err := c.ParseFlags([]string{"--last", text}); err != nil || *got != want {
			t.Errorf("%s is read as %d, %v", text, *got, err)
		}
	}
}
