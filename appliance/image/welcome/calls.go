package welcome

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/image/firstboot"
)

// call returns the handler of an API call whose body has at most bytesMax bytes.
func call[Out any](s *server, bytesMax int64, do func(r *http.Request, body []byte) (Out, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var out Out
		body, err := s.authorizedBody(w, r, bytesMax)
		if err == nil {
			out, err = do(r, body)
		}

		w.Header().Set("Content-Type", "application/json")
		if err == nil {
			_ = json.NewEncoder(w).Encode(out) // the client may have disconnected
			return
		}

		problem := problemOf(err)
		if problem.Status == http.StatusUnauthorized {
			w.Header().Set("WWW-Authenticate", "Bearer")
		}

		w.WriteHeader(problem.Status)
		_ = json.NewEncoder(w).Encode(problem)
	}
}

func (s *server) authorizedBody(w http.ResponseWriter, r *http.Request, bytesMax int64) ([]byte, error) {
	code, found := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !found {
		return nil, errWrongCode
	}
	if err := s.checkCode(r, code); err != nil || r.Method != http.MethodPost {
		return nil, err
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, bytesMax))
	return body, bodyError(err)
}

// bodyError gives an error from reading a request its kind.
func bodyError(err error) error {
	if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return fmt.Errorf("%w: the limit is %d bytes", api.ErrTooLarge, large.Limit)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	return nil
}

func (s *server) state(*http.Request, []byte) (api.SetupState, error) { return s.machine.State(), nil }

func (s *server) setUpFromUserData(r *http.Request, body []byte) (api.SeedResult, error) {
	settings, err := firstboot.ParseBootSettings(body, nil)
	if err != nil {
		return api.SeedResult{}, err
	}
	roles, err := s.machine.Configure(r.Context(), settings)
	if err == nil {
		s.end(outcome{rolesToStart: roles})
	}
	return api.SeedResult{Roles: roles}, err
}

func (s *server) setUp(r *http.Request, body []byte) (api.SetupResult, error) {
	in, err := parseSetupRequest(body)
	if err != nil {
		return api.SetupResult{}, bodyError(err)
	}
	if !s.attempt.TryLock() {
		return api.SetupResult{}, errBusy
	}
	defer s.attempt.Unlock()

	plan, err := s.plan(r, in)
	if err != nil {
		return api.SetupResult{}, err
	}

	plan.APITokens = true
	result, err := s.apply(r.Context(), plan)
	if err == nil {
		s.end(outcome{})
	}
	return result, err
}
