package target

// Queuer is implemented by devices that keep writes waiting at times, as one whose log is full, and store what waited in
// the order in which it came. For such a device a frontend tells what has come together.
type Queuer interface {
	// Turn returns the device as one goroutine at a time writes to it. hungUp reports whether the client has closed its
	// connection, so that nobody will hear how a write has ended: one that had to wait is not stored then, since the client may
	// have sent it again over another connection, and newer content after it. It must be quick, and may be called while any
	// method of the turn runs.
	Turn(hungUp func() bool) Turn

	// Waiting reports whether a write would have to wait at present, so that a frontend goes on reading meanwhile: what it has not
	// read has no turn.
	Waiting() bool

	// Intakes returns the device's connections, the same to every server.
	Intakes() *Intakes
}

// Turn is a device whose writes have a turn in the order of all that is written to it. They return when they are in that
// order, and may be answered only after Await.
type Turn interface {
	Device
	BatchWriter

	// Take gives everything that is written until Leave the turn of this moment: what comes later by other ways is stored
	// later. Until then others may be kept waiting, so the frontend does nothing else but write.
	Take()

	// Leave gives the turn up.
	Leave()

	// Await returns when what was written without FUA may be answered; with fua, all of it. That is when it is as durable as
	// the device promises, and as soon as the device wants to be written to again. After an error none of it may be taken for
	// stored.
	Await(fua bool) error
}

// Flush flushes dev for a client. A Queuer, whose flush may wait for long, ends that with an error when hungUp says so.
func Flush(dev Device, hungUp func() bool) error {
	if q, ok := dev.(Queuer); ok {
		return q.Turn(hungUp).Flush()
	}
	return dev.Flush()
}
