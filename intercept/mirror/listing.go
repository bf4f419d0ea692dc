package mirror

import (
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// listings are the names of both copies.
type listings struct {
	local, remote []entry
	missing       []entry // local entries that the secondary lacks, or has with another kind; each directory before its entries
	extra         []entry // the reverse, but without the entries of such directories
}

// list compares the names of the two copies. The result is exact only if the caller holds the lock
// on the root.
func (l *Link) list(timeout time.Duration) (listings, error) {
	var all listings

	var remote []entry
	var both errgroup.Group
	both.Go(func() error {
		reply, err := l.call(message{op: opList}, timeout)
		if err != nil {
			return err
		}
		if remote, err = parseListing(string(reply.payload)); err != nil {
			return l.fail(err)
		}
		return nil
	})

	both.Go(func() (err error) {
		all.local, err = l.fs.scope.walkPrimary(l.fs.local)
		return err
	})

	if err := both.Wait(); err != nil {
		return listings{}, err
	}

	remote = slices.DeleteFunc(remote, entry.isKept)
	all.local, all.remote = slices.DeleteFunc(all.local, entry.isKept), remote

	here, there := kinds(all.local), kinds(remote)
	for _, e := range all.local {
		if there[e.rel] != e.kind {
			all.missing = append(all.missing, e)
		}
	}

	for _, e := range remote {
		if here[e.rel] != e.kind && here[filepath.Dir(e.rel)] == kindDir && l.fs.scope.mirrored(e.rel) {
			all.extra = append(all.extra, e)
		}
	}

	return all, nil
}

func kinds(entries []entry) map[string]kind {
	byPath := map[string]kind{".": kindDir}
	for _, e := range entries {
		byPath[e.rel] = e.kind
	}
	return byPath
}

// Missing returns a path below dir that the paired secondary lacks, or "" if there is none. It
// reads no file.
func (l *Link) Missing(dir string) (string, error) {
	find := func(timeout time.Duration) (string, error) {
		all, err := l.list(timeout)
		if i := slices.IndexFunc(all.missing, func(e entry) bool { return within(e.rel, dir) }); i >= 0 {
			return all.missing[i].rel, nil
		}
		return "", err
	}

	if rel, err := find(l.slowTimeout()); rel == "" {
		return "", err
	}
	defer l.fs.names.exclusive(".").unlock() // the file may have been on its way
	return find(l.timeout())
}
