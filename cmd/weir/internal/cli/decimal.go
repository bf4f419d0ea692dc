package cli

import (
	"regexp"

	"github.com/spf13/pflag"

	"github.com/weirstor/weir/admin/strict"
)

// decimalFlag is an integer flag that reads 010 as ten, like the configuration file. pflag would
// read it as octal.
type decimalFlag struct{ pflag.Value }

func (f decimalFlag) Set(s string) error { return f.Value.Set(strict.Decimal(s)) }

var integerType = regexp.MustCompile(`^u?int\d*$`)

// makeDecimal turns an integer flag into a decimalFlag.
func makeDecimal(f *pflag.Flag) {
	if _, done := f.Value.(decimalFlag); !done && integerType.MatchString(f.Value.Type()) {
		f.Value = decimalFlag{f.Value}
	}
}
