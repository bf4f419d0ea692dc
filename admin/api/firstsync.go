package api

import (
	"fmt"

	"github.com/dustin/go-humanize"
)

// FirstSync is the progress of the initial replication of a volume or a machine.
type FirstSync struct {
	TotalBytes     int64   `json:"total_bytes" doc:"content of the image when it was adopted, holes left out"`
	LeftBytes      int64   `json:"left_bytes"`
	BytesPerSecond float64 `json:"bytes_per_second" doc:"recent rate; 0 until it has been measured"`
	SecondsLeft    float64 `json:"seconds_left,omitempty" doc:"estimate in which empty space counts only with the time to read it; absent while nothing was measured"`
	EmptyBytes     int64   `json:"empty_bytes,omitempty" doc:"estimate of the empty space in left_bytes"`
	Turn           Turn    `json:"turn,omitempty" enum:"held,awaited" doc:"whether it has the gateway's turn to send, or waits for it"`
}

// Turn is the place of a first copy among those of its gateway, which take turns. It is empty for a
// copy that neither has the turn nor waits for it.
type Turn string

// The values of Turn.
const (
	TurnHeld    Turn = "held"
	TurnAwaited Turn = "awaited"
)

// WithTurn returns f with its place in the queue. A copy that waits has no rate and no time left.
func (f FirstSync) WithTurn(turn Turn) *FirstSync {
	f.Turn = turn
	if turn == TurnAwaited {
		f.BytesPerSecond, f.SecondsLeft = 0, 0
	}
	return &f
}

// Waits reports whether the copy waits for its turn.
func (f FirstSync) Waits() bool { return f.Turn == TurnAwaited }

// FirstCopies is the progress of all first copies and first syncs of a gateway together. It includes
// those that were completed while the others were running.
type FirstCopies struct {
	Count          int     `json:"count" doc:"machines and volumes"`
	Complete       int     `json:"complete" doc:"how many of them the provider has in full"`
	TotalBytes     int64   `json:"total_bytes" doc:"an estimate until all machines are read"`
	LeftBytes      int64   `json:"left_bytes"`
	BytesPerSecond float64 `json:"bytes_per_second" doc:"recent rate, before compression and deduplication; 0 until it has been measured"`
	SecondsLeft    float64 `json:"seconds_left,omitempty" doc:"absent while it is not known"`
	Turn           string  `json:"turn,omitempty" doc:"the machine or volume that has its turn to send"`
}

// Text describes the progress in one line.
func (c FirstCopies) Text() string {
	size := func(n int64) string { return humanize.IBytes(uint64(max(n, 0))) }
	text := fmt.Sprintf("%s of %s sent", size(c.TotalBytes-c.LeftBytes), size(c.TotalBytes))
	if c.BytesPerSecond > 0 {
		text += " at " + size(int64(c.BytesPerSecond)) + "/s"
	}
	text += ", " + c.Outlook()
	if c.Count > 1 {
		text += fmt.Sprintf("; %d of %d complete", c.Complete, c.Count)
	}
	return text
}

// Outlook gives the time left, and says which of several copies has its turn.
func (c FirstCopies) Outlook() string {
	text := "time left not known yet"
	if c.SecondsLeft > 0 {
		text = "about " + Age(max(c.SecondsLeft, 1)) + " left"
	}
	if c.Count > 1 && c.Turn != "" {
		text += "; " + c.Turn + " has its turn"
	}
	return text
}
