package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
)

// pathRequest starts a request that names paths.
func (s *server) pathRequest(p *peer, m message) error {
	names := strings.SplitN(string(m.payload), "\x00", 3)
	if len(names) > 2 || (len(names) == 2) != (m.op == opRename) {
		return fmt.Errorf("%w: %v with %d paths", ErrProtocol, m.op, len(names))
	}

	for i, rel := range names {
		if !s.scope.mirrored(rel) || rel == "." && m.op != opSyncDir {
			return fmt.Errorf("%w: %v of %q, which is not a mirrored path", ErrProtocol, m.op, rel)
		}
		names[i] = s.scope.join(rel)
	}

	name := names[0]
	s.start(p, m, func() (reply message, err error) {
		switch m.op {
		case opMkdir:
			err = s.store.MkdirAll(name)
		case opCreate:
			err = s.create(name)
		case opRename:
			err = s.store.Rename(name, names[1])
		case opRemove:
			err = s.removeAll(name)
		case opOpen:
			err = s.open(name, m.handle)
		case opRead:
			reply.payload = s.read(name, m.off, m.n)
		case opSyncDir:
			// The primary sends the request before it knows whether the directory exists.
			if err = s.store.SyncDir(name); err == nil {
				reply.handle = 1
			} else if isGone(err) {
				err = nil
			}
		}

		return reply, err
	})

	return nil
}

// create creates an empty file. A file of that name exists only if another program has removed it
// on the primary.
func (s *server) create(name string) error {
	f, err := s.store.Create(name)
	if errors.Is(err, fs.ErrExist) {
		if err = s.removeAll(name); err == nil {
			f, err = s.store.Create(name)
		}
	}
	if err != nil {
		return err
	}
	return f.Close()
}

// removeAll removes name and everything below it. It does not follow symbolic links.
func (s *server) removeAll(name string) error {
	err := s.store.Remove(name)
	if errors.Is(err, syscall.ENOTEMPTY) {
		var entries []string
		if entries, err = s.store.List(name); err != nil {
			return err
		}
		for _, entry := range entries {
			if err := s.removeAll(filepath.Join(name, entry)); err != nil {
				return err
			}
		}
		err = s.store.Remove(name)
	}

	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (s *server) free() (message, error) {
	if n, ok := s.store.Free(s.scope.root); ok {
		return message{handle: 1, n: n}, nil
	}
	return message{}, nil
}

// list returns the last part of the listing, after it has sent the earlier ones.
func (s *server) list(p *peer, tag uint64) (message, error) {
	entries, err := s.scope.walk(s.store)
	if err != nil {
		return message{}, err
	}

	var listing []byte
	for _, e := range entries {
		listing = appendEntry(listing, e)
	}

	for ; len(listing) > payloadMax; listing = listing[payloadMax:] {
		if err := p.send(message{op: opPart, tag: tag, payload: listing[:payloadMax]}); err != nil {
			s.fail(fmt.Errorf("write to the mirror link: %w", err))
			break
		}
	}

	return message{payload: listing}, nil
}
