package maintenance

import (
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// responseDelay lets the response reach the caller before a change interrupts the connection.
const responseDelay = time.Second

// begin refuses a change while another is in progress. If it succeeds, call end.
func (s *Service) begin(title string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.busy != "" {
		return api.Advise(fmt.Errorf("%w: %s is still in progress", api.ErrConflict, s.mu.busy), "try again when it has finished")
	}
	s.mu.busy = title
	return nil
}

func (s *Service) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.busy = ""
}

// inBackground begins a change, and records its outcome later.
func (s *Service) inBackground(title string, apply func() error) (api.SystemChange, error) {
	if err := s.begin(title); err != nil {
		return api.SystemChange{}, err
	}

	started := api.SystemChange{Title: title, State: api.ChangeRunning, Started: time.Now()}
	s.mu.Lock()
	defer s.mu.Unlock()

	s.mu.latest = &started
	s.background.Go(func() {
		time.Sleep(responseDelay)
		s.finish(started, apply())
	})

	return started, nil
}

func (s *Service) finish(change api.SystemChange, err error) {
	change.State = api.ChangeDone
	if err != nil {
		change.State = api.ChangeFailed
		change.Error = err.Error()
		s.Machine.Say("%s has failed: %v", change.Title, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.latest = &change
	s.mu.busy = ""
}

func (s *Service) latestChange() *api.SystemChange {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.latest
}
