package admin

import (
	"fmt"
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// paginate returns the page of all that follows the cursor, and the cursor for the next page. all
// must be ordered so that after(cursor, item) is true for every item after the cursor's, even if
// the cursor's item has been deleted.
func paginate[T any](p calls.Page, all []T, key func(T) string, after func(cursor string, item T) (bool, error)) (page []T, next string, err error) {
	limit, cursor := p.Limit, p.Cursor
	if cursor != "" {
		from := len(all)
		for i, x := range all {
			ok, err := after(cursor, x)
			if err != nil {
				return nil, "", fmt.Errorf("%w: cursor %q", api.ErrInvalid, cursor)
			}
			if ok {
				from = i
				break
			}
		}

		all = all[from:]
	}

	if len(all) > limit {
		return all[:limit], key(all[limit-1]), nil
	}
	return all, "", nil
}

// paginateByNumber is like paginate, for items that are ordered by number.
func paginateByNumber[T any](p calls.Page, all []T, number func(T) uint64) (page []T, next string, err error) {
	return paginate(p, all, func(x T) string { return strconv.FormatUint(number(x), 10) }, func(cursor string, x T) (bool, error) {
		n, err := strconv.ParseUint(cursor, 10, 64)
		return number(x) > n, err
	})
}

// numberAt parses the cursor of a list that counts down to 1. It returns 0 for the first page.
func numberAt(cursor string) (uint64, error) {
	n, err := strconv.ParseUint(cursor, 10, 64)
	if cursor != "" && (err != nil || n == 0) {
		return 0, fmt.Errorf("%w: cursor %q", api.ErrInvalid, cursor)
	}
	return n, nil
}
