package api

import "time"

// TimeText formats a time for a message. It names the zone, because the reader may be in another
// one.
func TimeText(t time.Time) string { return t.Local().Format(time.DateTime + " MST") }
