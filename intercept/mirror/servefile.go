package mirror

import (
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/vfs"
)

// servedFile is a file that is open on the secondary.
type servedFile struct {
	vfs.File
	users sync.WaitGroup

	// syncing is held during a sync. Linux reports a write error only once, so a concurrent sync
	// could succeed although data was lost.
	syncing sync.Mutex
	syncs   atomic.Uint64 // the number of syncs that have begun
}

func (s *server) open(name string, handle uint64) error {
	f, err := s.store.Open(name)
	if err != nil {
		return err
	}

	s.mu.Lock()
	inUse := s.files[handle] != nil
	if !inUse {
		s.files[handle] = &servedFile{File: f}
	}
	s.mu.Unlock()

	if inUse {
		f.Close()
		s.fail(fmt.Errorf("%w: handle %d is in use", ErrProtocol, handle))
	}

	return nil
}

// use returns an open file. The caller must call users.Done.
func (s *server) use(handle uint64) (*servedFile, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.files[handle]
	if f == nil {
		return nil, fmt.Errorf("%w: handle %d is not open", ErrProtocol, handle)
	}
	f.users.Add(1)
	return f, nil
}

// close closes a file in the background, because closing a large file that has been removed takes
// long.
func (s *server) close(handle uint64) error {
	s.mu.Lock()
	f := s.files[handle]
	delete(s.files, handle)
	s.mu.Unlock()

	if f == nil {
		return fmt.Errorf("%w: handle %d is not open", ErrProtocol, handle)
	}

	s.tasks.Go(func() {
		f.users.Wait()
		s.check(f.Close())
	})

	return nil
}

// change applies a change to the content or length of a file.
func (s *server) change(m message) error {
	f, err := s.use(m.handle)
	if err != nil {
		return err
	}
	defer f.users.Done()

	switch m.op {
	case opWrite:
		err = f.WritevAt([][]byte{m.payload, zeroes[:m.n-int64(len(m.payload))]}, m.off)
	case opTruncate:
		err = f.Truncate(m.off)
	case opAllocate:
		err = f.Allocate(m.off, m.n)
	case opPunch:
		err = f.Punch(m.off, m.n)
	}

	if err != nil {
		return &DiskError{err}
	}
	return nil
}

// applyHints passes advice about the page cache to the kernel, which may block meanwhile.
func (s *server) applyHints() {
	for m := range s.hints {
		f, err := s.use(m.handle)
		if err != nil {
			continue // closed in the meantime
		}
		if m.op == opDrop {
			f.Drop(m.off, m.n)
		} else {
			f.StartWriteback(m.off, m.n)
		}
		f.users.Done()
	}
}

// fileRequest starts a request about an open file.
func (s *server) fileRequest(p *peer, m message) error {
	if m.op == opHash && (m.n == 0 || m.n%blockBytes != 0) {
		return fmt.Errorf("%w: hash of %d bytes", ErrProtocol, m.n)
	}

	f, err := s.use(m.handle)
	if err != nil {
		return err
	}

	earlier := f.syncs.Load()
	s.start(p, m, func() (reply message, err error) {
		defer f.users.Done()

		switch m.op {
		case opSync:
			s.sync(f, earlier)
		case opRefresh:
			s.sync(f, earlier)
			f.Drop(0, 0)
		case opSize:
			reply.n, err = f.Size()
		case opSeek:
			reply.off, err = nextData(f, m.off, math.MaxInt64)
		case opHash:
			s.hashing <- struct{}{}
			defer func() { <-s.hashing }()
			// An unreadable range gets no hashes. The primary then sends its content, which repairs
			// a bad sector.
			reply.payload, _ = s.hash.blocks(f, m.off, m.n)
		}

		return reply, err
	})

	return nil
}

// sync syncs f, unless a sync has run that began after the request arrived. earlier is the number
// of syncs that had begun before.
func (s *server) sync(f *servedFile, earlier uint64) {
	f.syncing.Lock()
	defer f.syncing.Unlock()
	if f.syncs.Load() == earlier {
		f.syncs.Add(1)
		s.check(f.Datasync())
	}
}
