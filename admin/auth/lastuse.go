package auth

import (
	"sync"
	"time"
)

// lastUse records in memory when each token was last used. It is safe for concurrent use.
type lastUse struct {
	m sync.Map // token ID → time.Time
}

func (l *lastUse) note(id string, t time.Time) { l.m.Store(id, t) }

func (l *lastUse) at(id string) time.Time {
	t, _ := l.m.Load(id)
	at, _ := t.(time.Time)
	return at
}
