package api

// NewestReadable returns the newest recovery point that is neither lost nor stalled. page lists up
// to limit points, newest first, whose numbers are below before unless that is 0.
func NewestReadable(page func(before uint64, limit int) (list []Snapshot, more bool, err error)) (_ Snapshot, found bool, _ error) {
	const laterPages = 1000
	var before uint64
	for limit := 1; ; limit = laterPages {
		list, more, err := page(before, limit)
		for _, s := range list {
			if !s.Lost && !s.Stalled {
				return s, true, nil
			}
			before = s.Number
		}
		if !more || len(list) == 0 {
			return Snapshot{}, false, err
		}
	}
}
