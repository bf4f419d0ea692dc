package wal

// Hold makes every later Reserve wait until Release or a failure, control batches excepted: on return no record can come
// into the order but theirs. What was reserved before goes on. Holding twice is holding once.
func (l *Log) Hold() { l.queue.setHeld(&l.queue.byHold, true) }

// Release lets waiting batches go on, in the order in which they came.
func (l *Log) Release() { l.queue.setHeld(&l.queue.byHold, false) }

// Pause is a second Hold, which only Resume ends: batches go on when neither is in force.
func (l *Log) Pause() { l.queue.setHeld(&l.queue.byPause, true) }

// Resume ends a Pause.
func (l *Log) Resume() { l.queue.setHeld(&l.queue.byPause, false) }

func (q *queue) setHeld(by *bool, on bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	*by = on
	held := q.byHold || q.byPause
	q.held = held
	q.busy.Store(held || len(q.turns) > 0)
	for _, t := range q.turns {
		signal(t.wake) // their time limits end, or begin
	}
	q.changedLocked()
}
