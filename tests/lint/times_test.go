package lint

import (
	"regexp"
	"strings"
	"testing"
)

var timeWithoutZone = regexp.MustCompile(`\.Format\((time\.(DateTime|TimeOnly|Kitchen|Stamp)|"[^"]*15:04(:05)?")\)`)

// The messages of a daemon are read in browsers, in mails and at other sites.
func TestTimesInMessagesNameTheirZone(t *testing.T) {
	for _, f := range tree(t) {
		inDaemon := f.Top() == "admin" || f.Top() == "appliance"
		if f.Go == nil || f.TestCode() || !inDaemon || f.Dir() == "admin/pointtime" {
			continue
		}
		for i, line := range strings.Split(string(f.Text), "\n") {
			if timeWithoutZone.MatchString(line) {
				t.Errorf("%s:%d: the time has no zone; use api.TimeText", f.Path, i+1)
			}
		}
	}
}
