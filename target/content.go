package target

import "slices"

// Sparse is a device that can report which of its ranges may hold data. Every Device is Sparse.
type Sparse interface {
	Size() int64
	// Extents has the same contract as Device.Extents.
	Extents(off, n int64) ([]Extent, error)
}

// Bounds on the number of bytes per Extents call in Content. The step is small where there is data,
// because a device may report data coarsely, and grows with each result that contains none.
const (
	contentStepMin = 1 << 30
	contentStepMax = 1 << 40
)

// Content calls f for each range of [off, off+n) in which at least one of the devices may hold
// non-zero data. The ranges are in address order and at most most bytes long. A range that is a
// hole in all devices is skipped in one step, whatever its size. A device holds no data beyond its
// end.
func Content(off, n, most int64, f func(off, n int64) error, devices ...Sparse) error {
	sides := make([]extentCursor, len(devices))
	for i, d := range devices {
		sides[i].device = d
	}

	for end := off + n; off < end; {
		first, stop := end, end
		for i := range sides {
			s := &sides[i]
			if err := s.seek(off, end); err != nil {
				return err
			}
			first = min(first, max(s.off, off))
		}

		for i := range sides { // stop at the next offset where data begins or ends on any device
			if s := &sides[i]; s.off > first {
				stop = min(stop, s.off)
			} else if s.end > first {
				stop = min(stop, s.end)
			}
		}

		if first == end {
			return nil
		}

		off = min(stop, first+most)
		if err := f(first, off-first); err != nil {
			return err
		}
	}

	return nil
}

// extentCursor is the cursor of Content on one device.
type extentCursor struct {
	device   Sparse
	off, end int64    // the next run of data
	known    []Extent // the extents that follow that run
	asked    int64    // the offset up to which known extends
	step     int64    // length of the next Extents call
}

// seek advances to the first run of data that ends after at. If there is none, s.off is at least
// end.
func (s *extentCursor) seek(at, end int64) error {
	for s.end <= at && s.off < end {
		if len(s.known) == 0 {
			from, stop := max(at, s.asked), min(end, s.device.Size())
			if from >= stop {
				s.off, s.end = end, end
				return nil
			}
			if err := s.fetch(from, stop); err != nil {
				return err
			}
			continue
		}

		if e := s.known[0]; e.Kind == Data {
			s.off, s.end = e.Off, e.Off+e.Len
		}

		s.known = s.known[1:]
	}

	return nil
}

// fetch fetches the next extents, starting at from and ending no later than stop.
func (s *extentCursor) fetch(from, stop int64) error {
	n := min(max(s.step, contentStepMin), stop-from)
	list, err := s.device.Extents(from, n)
	if err != nil {
		return err
	}

	s.known, s.asked, s.step = list, from+n, min(4*n, contentStepMax)
	if len(list) > 0 && list[len(list)-1].Kind == Data {
		last := &list[len(list)-1]
		last.Len = min(last.Len, contentStepMin)
		s.asked = last.Off + last.Len
	}

	if slices.ContainsFunc(list, func(e Extent) bool { return e.Kind == Data }) {
		s.step = contentStepMin
	}
	return nil
}
