package codec

import "sync"

// keptFew is the number of idle values that a kept retains permanently.
const keptFew = 2

// kept is a pool of values that are expensive to allocate. It retains keptFew of them permanently,
// so that one epoch per second does not reallocate them after every garbage collection. Further
// values go into a sync.Pool. It is safe for concurrent use.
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
