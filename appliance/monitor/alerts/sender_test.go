package alerts

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/tests/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var message = Message{
	Version: 1,
	Status:  StatusFiring,
	System:  "gw",
	Rule:    "lag",
	Level:   "warning",
	Subject: "main\r\nBcc: a@b",
	At:      start,
	Since:   start,
	Value:   301,
	Limit:   300,
	Unit:    "seconds",
	Text:    "grüße\n.\nend",
	Action:  "look",
}

func keep(t *testing.T, name, text string) string {
	t.Helper()
	p := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(p, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return p
}

func noPause(context.Context, time.Duration) {}

func TestWebhook(t *testing.T) {
	var tries atomic.Int32
	got := make(chan Message, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if tries.Add(1) < 3 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}

		if r.Header.Get("Authorization") != "Bearer token" || r.Method != http.MethodPost || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("%s %v", r.Method, r.Header)
		}

		var m Message
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
			t.Error(err)
		}

		got <- m
	}))
	defer server.Close()

	to := Receivers(config.Alerts{Webhooks: []config.Webhook{{URL: server.URL + "/secret", TokenFile: keep(t, "token", "token\n")}}})
	s := newSender(to, func() {}, slog.New(slog.DiscardHandler), noPause)
	defer s.Close()

	s.Send(message)
	if m := <-got; m != message {
		t.Errorf("got %+v, want %+v", m, message)
	}
	if name := to[0].Name(); strings.Contains(name, "secret") {
		t.Errorf("the name %q tells the path", name)
	}
}

func TestOnlyARejectionEndsTheTries(t *testing.T) {
	const failures = 5 * sendTries
	for status, want := range map[int]int32{500: failures + 1, 429: failures + 1, 404: 1, 302: 1} {
		var tries atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if tries.Add(1) > failures {
				return
			}
			w.Header().Set("Location", "http://192.0.2.1/")
			w.WriteHeader(status)
		}))

		s := newSender(Receivers(config.Alerts{Webhooks: []config.Webhook{{URL: server.URL}}}), func() {}, slog.New(slog.DiscardHandler), noPause)
		s.Send(message)
		testenv.Until(t, "the end of the tries", func() bool { return len(s.Waiting()) == 0 })

		if err := s.Outcomes()[0].Err; (err != nil) != (want == 1) {
			t.Errorf("%d: the receiver has the error %v", status, err)
		}
		if got := tries.Load(); got != want {
			t.Errorf("%d: %d tries, want %d", status, got, want)
		}

		s.Close()
		server.Close()
	}
}

// receiverFunc is a Receiver that calls itself.
type receiverFunc func(Message) error

func (receiverFunc) Name() string { return "func" }

func (f receiverFunc) Send(_ context.Context, m Message) error { return f(m) }

// During an outage, more alerts fire than a queue holds, and one flaps. Afterwards the receiver
// still fails on one message.
func TestEveryFiringAlertOutlastsAnOutage(t *testing.T) {
	var back atomic.Bool
	var latest sync.Map // the status, by subject
	to := receiverFunc(func(m Message) error {
		if !back.Load() || m.Subject == "0" {
			return errors.New("unreachable")
		}
		latest.Store(m.Subject, m.Status)
		return nil
	})

	s := newSender([]Receiver{to}, func() {}, slog.New(slog.DiscardHandler), noPause)
	defer s.Close()

	const firing = 2 * queueMax
	for i := range firing {
		s.Send(Message{Status: StatusFiring, Subject: strconv.Itoa(i)})
		s.Send(Message{Status: StatusResolved, Subject: "flapping"})
		s.Send(Message{Status: StatusFiring, Subject: "flapping"})
	}
	if queued := len(s.Waiting()[0].Messages); queued > firing+queueMax {
		t.Errorf("%d messages are queued for %d alerts", queued, firing+1)
	}

	back.Store(true)
	testenv.Until(t, "one message is left", func() bool { return len(s.Waiting()[0].Messages) == 1 })
	for i := 1; i < firing; i++ {
		if _, ok := latest.Load(strconv.Itoa(i)); !ok {
			t.Errorf("alert %d was not delivered", i)
		}
	}
	if status, _ := latest.Load("flapping"); status != StatusFiring {
		t.Errorf("the flapping alert was last reported as %v", status)
	}
}

func TestWebhookTextSaysResolved(t *testing.T) {
	var got Message
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_ = json.NewDecoder(r.Body).Decode(&got)
	}))

	to := Receivers(config.Alerts{Webhooks: []config.Webhook{{URL: server.URL}}})[0]
	err := SendOnce(t.Context(), to, Message{Status: StatusResolved, Text: "the disk is full"})
	server.Close()
	if err != nil || got.Text != "Resolved: the disk is full" {
		t.Errorf("the text is %q: %v", got.Text, err)
	}
}

// stuck is a receiver that blocks until its context ends.
type stuck struct{ begun chan struct{} }

func (s stuck) Name() string { return "stuck" }

func (s stuck) Send(ctx context.Context, _ Message) error {
	select {
	case s.begun <- struct{}{}:
	default:
	}
	<-ctx.Done()
	return ctx.Err()
}

// An unresponsive receiver blocks neither alert evaluation, nor other receivers, nor shutdown.
func TestStuckReceiver(t *testing.T) {
	var got atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { got.Add(1) }))
	defer server.Close()

	bad := stuck{make(chan struct{}, 1)}
	s := newSender(append(Receivers(config.Alerts{Webhooks: []config.Webhook{{URL: server.URL}}}), bad), func() {}, slog.New(slog.DiscardHandler), noPause)
	s.Send(message)
	<-bad.begun

	for i := range int32(queueMax + 10) {
		s.Send(message)
		testenv.Until(t, "a message", func() bool { return got.Load() > i })
	}

	s.Close()
}

// Messages that were undelivered or in flight when the sender closed are sent in order by the next
// sender. Delivered ones are not repeated.
func TestWaitingOverRestart(t *testing.T) {
	var got []string
	taken := make(chan struct{}, 8)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var m Message
		if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
			t.Error(err)
		}
		got = append(got, m.Subject) // one request at a time
		taken <- struct{}{}
	}))
	defer server.Close()

	bad := stuck{make(chan struct{}, 1)}
	hook := Receivers(config.Alerts{Webhooks: []config.Webhook{{URL: server.URL}}})[0]
	s := newSender([]Receiver{hook, bad, bad}, func() {}, slog.New(slog.DiscardHandler), noPause)
	for _, subject := range []string{"a", "b"} {
		s.Send(Message{Subject: subject})
		<-taken
	}

	testenv.Until(t, "an empty queue", func() bool { return len(s.Waiting()) == 2 })
	s.Close()
	waited := s.Waiting()
	if len(waited) != 2 || len(waited[0].Messages) != 2 || waited[1].Receiver != "stuck" {
		t.Fatalf("waits: %+v", waited)
	}

	waited[0].Receiver = hook.Name()
	s = newSender([]Receiver{hook}, func() { taken <- struct{}{} }, slog.New(slog.DiscardHandler), noPause)
	defer s.Close()

	s.Resume(waited)
	for range 4 { // received and recorded as delivered
		<-taken
	}

	if !slices.Equal(got, []string{"a", "b", "a", "b"}) || len(s.Waiting()) != 0 {
		t.Errorf("sent %q, waits %+v", got, s.Waiting())
	}
}

func TestTestMessages(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	defer server.Close()
	s := newSender(Receivers(config.Alerts{Webhooks: []config.Webhook{{URL: server.URL}, {URL: server.URL, TokenFile: "/nowhere"}}}), func() {}, slog.New(slog.DiscardHandler), noPause)
	defer s.Close()
	out := s.Test(t.Context(), TestMessage("gw", start))
	if len(out) != 2 || out[0].Err != nil || !errors.Is(out[1].Err, os.ErrNotExist) {
		t.Errorf("%+v", out)
	}
}
