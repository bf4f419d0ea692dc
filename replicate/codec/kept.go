package codec

import "sync"

// keptFew is how many values of a kind stay when nobody uses them.
const keptFew = 2

// kept contains memory that is dear to get, for the next one who needs it: a few for good, so that an epoch each second does
// not begin anew after each garbage collection, and more as long as the collector leaves them. Safe for concurrent use.
type kept[T any] struct {
	few  chan *T
	more sync.Pool
}

func newKept[T any](fresh func() *T) *kept[T] {
	return &kept[T]{few: make(chan *T, keptFew), more: sync.Pool{New: func() any { return fresh() }}}
}

func (k *kept[T]) get() *T {
	select {
	case v := <-k.few:
		return v
	default:
		return k.more.Get().(*T)
	}
}

func (k *kept[T]) put(v *T) {
	select {
	case k.few <- v:
	default:
		k.more.Put(v)
	}
}
