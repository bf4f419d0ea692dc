package wal

// Hold makes every later Reserve wait until Release or a failure, control batches excepted: on return no record can come
// into the order but theirs. What was reserved before goes on. Holding twice is holding once.
func (l *Log) Hold() { l.setHeld(&l.mu.byHold, true) }

// Release lets waiting batches go on, in the order in which they came.
func (l *Log) Release() { l.setHeld(&l.mu.byHold, false) }

// Pause is a second Hold, which only Resume ends: batches go on when neither is in force.
func (l *Log) Pause() { l.setHeld(&l.mu.byPause, true) }

// Resume ends a Pause.
func (l *Log) Resume() { l.setHeld(&l.mu.byPause, false) }

func (l *Log) setHeld(by *bool, on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*by = on
	held := l.mu.byHold || l.mu.byPause
	l.mu.held = held
	l.busy.Store(held || len(l.mu.queue) > 0)
	for _, t := range l.mu.queue {
		signal(t.wake) // their time limits end, or begin
	}
	l.changedLocked()
}
