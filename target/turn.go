package target

// Queuer is implemented by devices that sometimes make writes wait, for example while their log is
// full, and then store them in arrival order. A frontend uses a Turn to tell such a device which
// writes arrived together.
type Queuer interface {
	// Turn returns a view of the device for use by one goroutine at a time.
	//
	// hungUp reports whether the client has closed its connection and so will never learn the
	// result of a write. A write that had to wait is then dropped, because the client may have
	// retried it on another connection and written newer data since. hungUp must be quick, and may
	// be called during any method of the Turn.
	Turn(hungUp func() bool) Turn

	// Waiting reports whether a write would currently have to wait. The frontend should then keep
	// reading from its socket, because unread requests have no position in the queue.
	Waiting() bool

	// Intakes returns the connections to the device. Every server gets the same value.
	Intakes() *Intakes
}

// Turn is a view of a device that holds a position in the device's write queue. Its write methods
// return as soon as the write has its place in the write order. The frontend may acknowledge the
// write only after Await.
type Turn interface {
	Device
	BatchWriter

	// Take reserves the current queue position for all writes until Leave, so that later writes
	// from other sources are stored after them. Other writers may be blocked until Leave, so the
	// frontend must do nothing but write in between.
	Take()

	// Leave releases the queue position.
	Leave()

	// Await blocks until the writes without FUA may be acknowledged, or all writes if fua is set.
	// That is the case when they are as durable as the device promises and any throttling delay has
	// passed. After an error, none of those writes may be treated as stored.
	Await(fua bool) error
}

// Flush flushes dev on behalf of a client. The flush of a Queuer can block for a long time, and is
// aborted with an error when hungUp returns true.
func Flush(dev Device, hungUp func() bool) error {
	if q, ok := dev.(Queuer); ok {
		return q.Turn(hungUp).Flush()
	}
	return dev.Flush()
}
