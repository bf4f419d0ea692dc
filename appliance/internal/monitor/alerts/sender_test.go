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
	"strings"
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

// Delivery to an unavailable receiver is abandoned after sendTries attempts, and after one attempt
// if the receiver rejects the message.
func TestTriesAreBounded(t *testing.T) {
	for status, want := range map[int]int32{500: sendTries, 429: sendTries, 404: 1, 302: 1} {
		var tries atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			tries.Add(1)
			w.Header().Set("Location", "http://192.0.2.1/")
			w.WriteHeader(status)
		}))

		s := newSender(Receivers(config.Alerts{Webhooks: []config.Webhook{{URL: server.URL}}}), func() {}, slog.New(slog.DiscardHandler), noPause)
		s.Send(message)
		testenv.Until(t, "the end of the tries", func() bool { return len(s.Waiting()) == 0 })

		if s.Outcomes()[0].Err == nil {
			t.Errorf("%d: the receiver has no error", status)
		}
		if got := tries.Load(); got != want {
			t.Errorf("%d: %d tries, want %d", status, got, want)
		}

		s.Close()
		server.Close()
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
