package welcome

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func TestGuessingIsLimited(t *testing.T) {
	c, now := &codeChecker{}, time.Now()
	right := c.renew()
	expect := func(code, address string, want error) {
		t.Helper()
		if err := c.check(code, address, now); !errors.Is(err, want) {
			t.Fatalf("%q from %s: %v, want %v", code, address, err, want)
		}
	}

	for range guessesMax {
		expect("guess", "other", errWrongCode)
	}

	expect(right, "other", errGuessing)
	expect(strings.ToLower(right), "owner", nil)
	for i := range guessersMax - 1 {
		expect("guess", fmt.Sprint(i), errWrongCode)
	}

	expect("guess", "one more", errGuessing)
	now = now.Add(guessWindow)
	expect(right, "other", nil)
}

// The server has no machine, so a request that got past the check would panic.
func TestEveryRouteNeedsTheCode(t *testing.T) {
	for _, route := range []string{"GET /", "POST /", "GET /continue", "GET /api/v1/appliance", "POST /api/v1/appliance", "POST /api/v1/appliance/setup"} {
		for _, code := range []string{"", "WRONG"} {
			s := &server{pending: &pendingForm{ticket: "TICKET"}}
			s.codes.renew()
			method, path, _ := strings.Cut(route, " ")
			r := httptest.NewRequest(method, path+"?ticket="+code+"&token="+code, strings.NewReader("token="+code))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			r.Header.Set("Authorization", "Bearer "+code)
			w := httptest.NewRecorder()
			s.handler().ServeHTTP(w, r)
			if w.Code != http.StatusUnauthorized || strings.Contains(w.Body.String(), s.codes.current()) {
				t.Errorf("%s with %q: %d %s", route, code, w.Code, w.Body)
			}
		}
	}
}

// Any answers can be shown again, as text.
func FuzzAnswers(f *testing.F) {
	f.Add("role=gateway&join_token=</textarea><script>&hostname=\"><script>&address-eth0=<script>&mtu-eth0=x&dns-eth0=a,b")
	f.Fuzz(func(t *testing.T, body string) {
		form, _ := url.ParseQuery(body)
		w := httptest.NewRecorder()
		renderProblem(w, "form.html", view{Answers: parseAnswers(form, []api.NetworkCard{{Name: "eth0"}})}, fmt.Errorf("%w: %s", api.ErrInvalid, body))
		if w.Code != http.StatusUnprocessableEntity || strings.Count(w.Body.String(), "<script") != 1 {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	})
}

func TestTimeInTheForm(t *testing.T) {
	form := url.Values{"time": {"2030-05-06T07:00:00.250Z"}, "time_servers": {"dc.corp.local, 10.0.0.1"}}
	in := parseAnswers(form, nil)
	if want := time.Date(2030, time.May, 6, 7, 0, 0, 250e6, time.UTC); !in.Time.Equal(want) {
		t.Errorf("the time is %v, want %v", in.Time, want)
	}

	for _, synchronized := range []bool{false, true} {
		w := httptest.NewRecorder()
		render(w, http.StatusOK, "form.html", view{Answers: in, State: api.SetupState{Clock: api.SystemClock{Time: in.Time, Synchronized: synchronized}}})
		page := w.Body.String()
		complete := strings.Contains(page, "2030-05-06 07:00 UTC") && strings.Contains(page, `value="dc.corp.local 10.0.0.1"`)
		if !complete || strings.Contains(page, `name="time"`) == synchronized {
			t.Errorf("synchronized %t:\n%s", synchronized, page)
		}
	}

	if emptied := parseAnswers(url.Values{"time_servers": {""}}, nil); emptied.TimeServers == nil || !emptied.Time.IsZero() {
		t.Errorf("an empty field must remove the time servers, and leave the clock alone: %+v", emptied)
	}
}

func TestCodeExpiresWithTheSecondRenewal(t *testing.T) {
	var codes codeChecker
	first := codes.renew()
	for _, want := range []error{nil, nil, errWrongCode} {
		if err := codes.check(first, "192.0.2.1", time.Now()); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		codes.renew()
	}
}
