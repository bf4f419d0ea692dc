package store

import (
	"sync"
	"time"

	"github.com/weirstor/weir/raftstore/index"
)

// readerKeep is how long an index reader stays open for reuse. It is short, because a reader keeps
// the index from freeing memory and files.
const readerKeep = 200 * time.Millisecond

// keptReaders holds open index readers between the calls of a View, because opening one costs
// several times as much as a lookup. A reader is reused only by the View that opened it, so it
// always sees the View's point. Its locations may be outdated. The zero value is empty. It is safe
// for concurrent use.
type keptReaders struct {
	mu    sync.Mutex
	idle  map[*View][]*index.Reader
	round uint64      // number of calls of closeIdle so far
	timer *time.Timer // calls closeIdle; nil if no reader was taken since the last call
}

// take returns a reader of w, or nil if none is idle. round must be passed to put.
func (k *keptReaders) take(w *View) (r *index.Reader, round uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.timer == nil {
		k.idle, k.timer = map[*View][]*index.Reader{}, time.AfterFunc(readerKeep, k.closeIdle)
	}
	if list := k.idle[w]; len(list) > 0 {
		r, k.idle[w] = list[len(list)-1], list[:len(list)-1]
	}
	return r, k.round
}

// put keeps r for w, or closes it if its time is over.
func (k *keptReaders) put(w *View, r *index.Reader, round uint64) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if round != k.round {
		return r.Close()
	}
	k.idle[w] = append(k.idle[w], r)
	return nil
}

// closeIdle closes the idle readers, and makes put close those that are in use.
func (k *keptReaders) closeIdle() {
	k.mu.Lock()
	defer k.mu.Unlock()

	for _, list := range k.idle {
		for _, r := range list {
			_ = r.Close() // it has had no error, or it would not have been kept
		}
	}

	if k.timer != nil {
		k.timer.Stop()
	}

	k.idle, k.timer = nil, nil
	k.round++
}
