package rpc

import "time"

// ClockTolerance is how far the clock of a gateway may differ from the leader's before the times of
// its points are corrected, and the status shows the difference.
const ClockTolerance = 2 * time.Second
