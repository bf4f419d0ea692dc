package nodequery

import "github.com/weirstor/weir/classify/fs"

// Stoppable returns a view whose reads fail once stopped returns an error. That ends every parser of a
// query that is stopped, even if the node has the data itself.
func Stoppable(v fs.View, stopped func() error) fs.View { return stoppable{v, stopped} }

type stoppable struct {
	view    fs.View
	stopped func() error
}

func (s stoppable) ReadAt(p []byte, off int64) error {
	if err := s.stopped(); err != nil {
		return err
	}
	return s.view.ReadAt(p, off)
}
