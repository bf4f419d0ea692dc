package shell

import (
	"regexp"
	"strings"
)

// plainInPowerShell matches host names, IPv4 addresses and iSCSI names. PowerShell would read a
// shorter run of digits and dots as a number, a leading hyphen as a parameter, and a comma as a
// list.
var plainInPowerShell = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9._:-]*|[0-9]+(\.[0-9]+){3})$`)

// powerShellQuotes doubles every character that ends a verbatim string, which includes the
// typographic quotes.
var powerShellQuotes = strings.NewReplacer("'", "''", "‘", "‘‘", "’", "’’", "‚", "‚‚", "‛", "‛‛")

// PowerShell returns s as one argument of a PowerShell cmdlet, quoted only if necessary.
func PowerShell(s string) string {
	if plainInPowerShell.MatchString(s) {
		return s
	}
	return "'" + powerShellQuotes.Replace(s) + "'"
}
