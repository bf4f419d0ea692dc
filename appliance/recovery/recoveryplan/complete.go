package recoveryplan

import (
	"strconv"
	"strings"
)

// Complete gives every machine of a Draft the same checks and, unless bridge is empty, maps every network to that bridge.
func Complete(draft, bridge string, checks []string) string {
	var quoted []string
	for _, check := range checks {
		quoted = append(quoted, strconv.Quote(check))
	}
	if bridge != "" {
		draft = strings.ReplaceAll(draft, "\": br0\n", "\": "+strconv.Quote(bridge)+"\n")
	}
	return strings.ReplaceAll(draft, "check: []}\n", "check: ["+strings.Join(quoted, ", ")+"]}\n")
}
