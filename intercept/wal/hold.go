package wal

// Hold makes every later Reserve wait until Release or a failure, control batches excepted: on return no record can come
// into the order but theirs. What was reserved before goes on. Holding twice is holding once.
func (l *Log) Hold() { l.setHeld(true) }

// Release lets waiting batches go on, in the order in which they came.
func (l *Log) Release() { l.setHeld(false) }

func (l *Log) setHeld(held bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.held = held
	l.busy.Store(held || len(l.mu.queue) > 0)
	for _, t := range l.mu.queue {
		signal(t.wake) // their time limits end, or begin
	}
	l.changedLocked()
}
