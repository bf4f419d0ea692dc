package wal

// Hold makes every later Reserve block until Release is called or the log fails. Control batches
// are exempt: after Hold returns, only they can be reserved. Batches that are already reserved
// continue. Calls to Hold do not nest.
func (l *Log) Hold() { l.queue.setHeld(&l.queue.byHold, true) }

// Release ends a Hold. Waiting batches continue in arrival order.
func (l *Log) Release() { l.queue.setHeld(&l.queue.byHold, false) }

// Pause is like Hold, but independent of it, and is ended only by Resume. Batches continue when
// neither is in effect.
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
		signal(t.wake) // waiters stop or start their timeouts
	}
	q.changedLocked()
}
